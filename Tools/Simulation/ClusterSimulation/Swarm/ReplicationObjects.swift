import Bytes
import KafkaHistory
import Platform
import Simulator

/// Checks each object that nodes replicate through, and injects faults into the store and those objects.
final class ReplicationObjects {
    static let faults: ClusterFaults = [
        .slowStore, .flakyStore, .storeOutages, .objectDamage, .lostObjects,
    ]
    /// Longer than any client waits.
    static let hang = Int64.seconds(6)

    private enum Damage: CaseIterable { case deleted, altered, truncated, swapped }

    private unowned let world: ClusterWorld
    private let store: SimulatedObjectStore
    private var generator: ClusterGenerator
    /// What happens to most new objects.
    private var damages: [Damage] = []
    private var previous = ByteSlice()

    init(in store: SimulatedObjectStore, of world: ClusterWorld) {
        (self.store, self.world) = (store, world)
        generator = world.simulation.makeGenerator()
        store.onChange = { [weak self] key, _ in self?.changed(key) }
    }

    var keys: Set<String> { Set(store.objects.keys.filter(Self.owns)) }

    private static func owns(_ key: String) -> Bool { key.hasPrefix("replication/") }

    /// Begins one of these faults, until ``heal()``, and returns it.
    func strike(_ kinds: ClusterFaults) -> ClusterFaults? {
        guard let kind = kinds.intersection(Self.faults).list.randomElement(using: &generator)
        else { return nil }
        switch kind {
        case .slowStore:
            store.condition = .slow(.milliseconds([300, 500, 900][generator.below(3)]))
        case .flakyStore: store.condition = .flaky(percent: [20, 60][generator.below(2)])
        case .objectDamage: damages = [.altered, .altered, .truncated, .swapped]
        case .lostObjects: damages = [.deleted]
        default:
            let outages: [SimulatedObjectStore.Condition] = [
                .hanging(Self.hang), .hanging(Self.hang), .down, .full, .refusingCredentials,
                .throttling(percent: 80),
            ]
            store.condition = outages[generator.below(outages.count)]
        }
        world.narrate("the store has the fault \(kind.text), and is \(store.condition)")
        return kind
    }

    func heal() { (store.condition, damages) = (.healthy, []) }

    private func changed(_ key: String) {
        guard Self.owns(key), let bytes = store.objects[key] else { return }
        if let name = UndoLedger.names(in: bytes.array).first {
            world.report(.recordInClear, "\(key) shows record \(name)")
        }
        defer { previous = bytes }
        guard let damage = damages.randomElement(using: &generator), generator.chance(3, in: 4)
        else { return }
        let damaged = apply(damage, to: bytes)
        // Sometimes one follower reads the object before, and another after.
        world.simulation.after(.microseconds(Int64(generator.below(12_000)))) { [store] in
            if store.objects[key] != nil { store.objects[key] = damaged }
        }
    }

    private func apply(_ damage: Damage, to bytes: ByteSlice) -> ByteSlice? {
        switch damage {
        case .deleted: return nil
        case .swapped: return previous
        case .truncated: return bytes.prefix(generator.below(bytes.count))
        case .altered:
            var flipped = bytes.array
            flipped[generator.below(flipped.count)] ^= 1 << generator.below(8)
            return ByteSlice(flipped)
        }
    }
}
