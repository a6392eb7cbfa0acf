import LogStorage
import NodeCore
import Platform
import RaftRuntime
import Simulator

/// Ends nodes at moments when a segment holds more than its checkpoint says.
///
/// Uncommitted batches stay in a segment only on a leader that has lost its followers, and are
/// replaced within milliseconds of its return. Faults at random times seldom hit either moment.
final class InterruptedWrites {
    enum Scenario: CaseIterable {
        /// A node, or every node, ends around the WAL's write of a reference.
        case duringWrite
        /// A write or an fdatasync of a segment fails.
        case failedWrite
        /// A leader that is cut off flushes or ends, with uncommitted batches in its segment.
        case uncommittedTail
        /// That leader returns, and ends as soon as it has written over those batches.
        case duringOverwrite
        /// That leader returns, and flushes as soon as their entries are replaced.
        case flushAfterReplacement
    }

    private enum State {
        case idle
        case awaitingWrite(Scenario)
        /// `hasTail`: the node has written directly since it was cut off.
        case cutOff(Scenario, SimulatedNode, group: UInt64, hasTail: Bool)
        case returned(Scenario, SimulatedNode, group: UInt64)
    }

    /// A scenario whose next moment does not come is given up after this time.
    private static let timeout = Int64.seconds(5)

    private unowned let world: ClusterWorld
    private var generator: ClusterGenerator
    private let narrate: (String) -> Void
    private var state = State.idle
    /// Counts the scenarios, so that a timer of an earlier one does nothing.
    private var number = 0
    /// How many scenarios have reached their last step.
    private(set) var strikes = 0

    init(_ world: ClusterWorld, narrate: @escaping (String) -> Void) {
        self.world = world
        self.narrate = narrate
        generator = world.simulation.makeGenerator()
    }

    /// Begins the scenario, or a drawn one, unless the last is still under way.
    func begin(_ scenario: Scenario? = nil) {
        switch state {
        case .cutOff, .returned: return
        case .idle, .awaitingWrite:
            let possible = world.nodes.count < 3 ? [.duringWrite, .failedWrite] : Scenario.allCases
            state = .awaitingWrite(scenario ?? possible[generator.below(possible.count)])
        }
    }

    /// The currently executing node has reached a coverage mark.
    func met(_ mark: CoverageMark, at node: SimulatedNode, group: UInt64) {
        switch (state, mark) {
        case (.awaitingWrite(.duringWrite), .directWritten),
            (.awaitingWrite(.duringWrite), .writtenAheadCut):
            let nodes = generator.chance(1, in: 4) ? world.nodes : [node]
            strike(after: drawDelay(upTo: [0, 500, 3_000])) { [self] in nodes.forEach(crash) }
        case (.awaitingWrite(.failedWrite), .directWritten):
            strike(after: 0) { [self] in failNextWrite(on: node) }
        case (.idle, .roundsOverlap), (.awaitingWrite, .roundsOverlap):
            // One round's sync fails while another is between its steps, or the node ends after them.
            guard world.faults.contains(.interruptedWrites), generator.chance(1, in: 40) else {
                return
            }
            guard generator.chance(1, in: 3) else { return failNextWrite(on: node) }
            after(drawDelay(upTo: [5_000, 30_000])) { [self] in crash(node) }
        case (.awaitingWrite(let scenario), .directWritten):
            if world.newestLeader(of: group) == node.id { cutOff(node, scenario, group: group) }
        case (.cutOff(.uncommittedTail, let old, group, _), .directWritten) where node === old:
            strike(after: drawDelay(upTo: [3_000, 30_000])) { [self] in
                if generator.chance(2, in: 3) { stop(old) } else { crash(old) }
            }
            after(drawDelay(upTo: [500_000, 3_000_000])) { [self] in reconnect(old) }
        case (.cutOff(let scenario, let old, group, _), .directWritten) where node === old:
            state = .cutOff(scenario, old, group: group, hasTail: true)
        case (.cutOff(let scenario, let old, group, true), .directWritten):
            guard world.newestLeader(of: group) != old.id else { return }
            // The next leader has batches for the same offsets.
            state = .returned(scenario, old, group: group)
            after(drawDelay(upTo: [0, 200_000])) { [self] in reconnect(old) }
        case (.returned(.duringOverwrite, let old, group), .directWritten) where node === old:
            strike(after: 0) { [self] in crash(old) }
        case (.returned(.flushAfterReplacement, let old, _), .logTruncated) where node === old:
            strike(after: drawDelay(upTo: [3_000, 20_000])) { [self] in stop(old) }
        case (.idle, .segmentFileReused), (.awaitingWrite, .segmentFileReused):
            // Too rare for a scenario to wait for; a checkpoint soon hides a missing sync.
            guard world.faults.contains(.interruptedWrites), generator.chance(1, in: 3) else {
                return
            }
            after(drawDelay(upTo: [3_000, 20_000])) { [self] in crash(node) }
        default: break
        }
    }

    /// A random delay, up to a bound in microseconds that is drawn from `most`.
    private func drawDelay(upTo most: [Int]) -> Int64 {
        .microseconds(Int64(generator.below(1 + most[generator.below(most.count)])))
    }

    private func after(_ nanoseconds: Int64, _ body: @escaping () -> Void) {
        world.simulation.after(nanoseconds) { [self] in if !world.isHealed { body() } }
    }

    private func strike(after nanoseconds: Int64, _ body: @escaping () -> Void) {
        state = .idle
        number += 1
        strikes += 1
        after(nanoseconds, body)
    }

    // MARK: The network

    /// Clients still reach the node.
    private func cutOff(_ node: SimulatedNode, _ scenario: Scenario, group: UInt64) {
        narrate("\(node.host) is cut off from the other nodes during a direct write")
        state = .cutOff(scenario, node, group: group, hasTail: false)
        for other in world.nodes where other !== node {
            world.simulation.network.partition(node.host, other.host)
        }
        after(Self.timeout) { [self, began = number] in
            guard number == began else { return }
            state = .idle
            number += 1
            reconnect(node)
        }
    }

    /// New connections, so that the first append brings batches along with the replacement.
    private func reconnect(_ node: SimulatedNode) {
        for other in world.nodes where other !== node {
            world.simulation.network.reset(node.host, other.host)
            world.simulation.network.heal(node.host, other.host)
        }
        world.narrate("\(node.host) reaches the other nodes")
    }

    // MARK: Processes and disks

    private func crash(_ node: SimulatedNode) {
        guard node.isRunning else { return }
        narrate("node \(node.id) ends after a direct write")
        if generator.chance(2, in: 3) { node.cutPower() } else { node.kill() }
        after(drawDelay(upTo: [1_000, 100_000])) { if node.state == .down { node.start() } }
    }

    /// A stop flushes every partition.
    private func stop(_ node: SimulatedNode) {
        guard node.isUp else { return }
        narrate("node \(node.id) is stopped after a direct write")
        node.stop()
    }

    private func failNextWrite(on node: SimulatedNode) {
        guard node.isUp, !world.isHealed, node.disk.failure == nil else { return }
        let failing: SimulatedFileSystem.Operation = generator.chance(3, in: 4) ? .sync : .write
        narrate("a \(failing.rawValue) of a segment of node \(node.id) is to fail")
        node.disk.failure = { [unowned node, unowned self] operation, path in
            let isSegment = path.hasSuffix(".log") && !path.hasPrefix("/data/topics/__")
            guard operation == failing, isSegment || path == "/data/topics" else { return nil }
            node.disk.failure = nil
            // The bytes that the disk has lost are missed only after a power cut.
            if generator.chance(1, in: 2) {
                after(drawDelay(upTo: [3_000, 30_000])) { [self] in crash(node) }
            }
            return .inputOutput
        }
    }
}
