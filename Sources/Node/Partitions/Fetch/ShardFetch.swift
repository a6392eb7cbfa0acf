import Bytes
import NodeCore
import Platform

/// What the fetches of one connection ask of one shard: to read, and to register if that is too little.
///
/// Its arrays keep their memory from one fetch to the next.
package final class ShardFetch: @unchecked Sendable {
    // Unchecked: `awaited` and `awaitedRound` are confined to the shard's loop. The rest belongs to
    // that loop during `perform`, and to the connection's otherwise.

    /// What a read does about the wait that may follow it.
    package enum Registration: Sendable {
        case unchanged
        case cancel
        /// Registers for the partitions of this read, unless their outcomes end the fetch.
        case unlessEnough(minBytes: Int)
        case always
    }

    package let shard: PartitionShard
    /// Whether the signal fires, or has fired, at the first change of a partition since its read.
    package private(set) var isRegistered = false
    private let signal: Signal
    private let charge: RecordsCharge
    private var places: [Int] = []
    private var items: [ReadItem] = []
    private var outcomes: [ReadOutcome] = []
    /// Numbers the registrations, so that a late cancellation spares the next fetch's.
    private var round = 0
    private var awaited: [UInt64] = []
    private var awaitedRound = 0

    package init(of shard: PartitionShard, firing signal: Signal, charging charge: RecordsCharge) {
        self.shard = shard
        self.signal = signal
        self.charge = charge
    }

    package var isEmpty: Bool { items.isEmpty }

    package func reserveCapacity(_ count: Int) {
        places.reserveCapacity(count)
        items.reserveCapacity(count)
    }

    /// `place` comes back with the outcome.
    package func add(_ item: ReadItem, at place: Int) {
        places.append(place)
        items.append(item)
    }

    package func perform(_ registration: Registration, on shard: isolated PartitionShard) async {
        await shard.read(items, charging: charge, into: &outcomes)
        switch registration {
        case .unchanged: return
        case .cancel: isRegistered = false
        case .unlessEnough(let minBytes): isRegistered = !hasEnough(minBytes)
        case .always: isRegistered = true
        }
        unregister(on: shard)
        if isRegistered { register(on: shard) }
    }

    /// Hands the outcomes over and keeps no records, so that dropping them there frees them.
    package func drain(_ body: (_ place: Int, ReadItem, ReadOutcome) -> Void) {
        for index in outcomes.indices { body(places[index], items[index], outcomes[index]) }
        places.removeAll(keepingCapacity: true)
        items.removeAll(keepingCapacity: true)
        outcomes.removeAll(keepingCapacity: true)
    }

    /// Ends a fetch, without waiting for the shard.
    package func end() {
        places.emptyForNextFetch()
        items.emptyForNextFetch()
        outcomes.emptyForNextFetch()
        guard isRegistered else { return }
        isRegistered = false
        let ended = round
        shard.loop.execute { [self] in
            if awaitedRound == ended { shard.onLoop { self.unregister(on: $0) } }
        }
    }

    private func hasEnough(_ minBytes: Int) -> Bool {
        var bytes = 0
        for index in outcomes.indices {
            if outcomes[index].mustBeTold || outcomes[index].isFinal { return true }
            bytes += outcomes[index].recordBytes
        }
        return bytes >= minBytes
    }

    private func register(on shard: isolated PartitionShard) {
        round += 1
        awaitedRound = round
        awaited.reserveCapacity(items.count)
        for index in items.indices {
            let group = items[index].groupID
            guard let partition = shard.partition(ofGroup: group) else { return signal.fire() }
            // The read may have been suspended since it looked at this partition.
            partition.fetches.notify(signal, ofChangeAfter: outcomes[index].changeCount)
            awaited.append(group)
        }
    }

    private func unregister(on shard: isolated PartitionShard) {
        for group in awaited { shard.partition(ofGroup: group)?.fetches.forget(signal) }
        awaited.emptyForNextFetch()
    }
}

extension Array {
    /// Keeps the memory only of a short array: an idle connection's is not counted anywhere.
    package mutating func emptyForNextFetch() {
        if capacity > 64 { self = [] } else if !isEmpty { removeAll(keepingCapacity: true) }
    }
}
