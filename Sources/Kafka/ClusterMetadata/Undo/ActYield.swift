import KafkaWire
import Platform

extension UndoAct {
    /// Acts of a lower priority become final first, for disk space and for limits alike.
    package enum Priority: Int64, Sendable {
        case records, retention, copy, topic
    }

    package var priority: Priority {
        switch kind {
        case .recordDeletion, .mirrorStart: .records
        case .retention: .retention
        case .compaction: .copy
        case .topicDeletion, .tableDeletion: .topic
        }
    }
}

/// Chooses the acts that become final because one disk is low on free space.
///
/// The monitor of the disk carries the choice out, and a plan reports it beforehand.
package struct ActYield: Sendable {
    private struct Candidate {
        let act: UndoAct
        let bytes: Int
        /// The highest priority among the acts that become final with this one.
        let rank: Int64
    }

    /// The acts to end now, in this order.
    package private(set) var ending: [Int64] = []
    /// The acts that end if the disk stays low; includes ``ending``.
    package private(set) var exposed: Set<Int64> = []

    /// `bytes` has what the end of each act frees, once the earlier acts of its topic have ended.
    package init(of acts: [UndoAct], bytes: [Int64: Int], free: Int, reserve: Int) {
        guard free < reserve else { return }
        var allowance = min(reserve / 16, max(1 << 20, free / 4))
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .smallActsYield { allowance = 0 }
        #endif
        let candidates = Self.sparing(allowance, of: Self.candidates(acts, bytes))
            .sorted { ($0.rank, $0.act.id) < ($1.rank, $1.act.id) }
        exposed = Set(candidates.map(\.act.id))
        var surplus = free - reserve
        var chosen: [Candidate] = []
        for candidate in candidates where surplus < 0 {
            chosen.append(candidate)
            surplus += candidate.bytes
        }
        // A large topic may free enough without the older ones before it.
        for candidate in chosen.reversed() {
            if candidate.act.priority == .topic, candidate.bytes <= surplus {
                surplus -= candidate.bytes
            } else {
                ending.append(candidate.act.id)
            }
        }
        ending.reverse()
    }

    private static func candidates(_ acts: [UndoAct], _ bytes: [Int64: Int]) -> [Candidate] {
        let undoing = Set(acts.filter(\.isUndoing).map(\.topicID))
        var ranks: [KafkaUUID: Int64] = [:]
        return acts.sorted { $0.id < $1.id }.compactMap { act in
            guard act.state == .kept, act.kind != .topicDeletion || !undoing.contains(act.topicID)
            else { return nil }
            let rank = max(act.priority.rawValue, ranks[act.topicID] ?? 0)
            if act.movesStart { ranks[act.topicID] = rank }
            guard let size = bytes[act.id], size > 0 else { return nil }
            return Candidate(act: act, bytes: size, rank: rank)
        }
    }

    /// Leaves out the acts that are too small to help, even all together.
    private static func sparing(_ allowance: Int, of all: [Candidate]) -> [Candidate] {
        var left = allowance
        // A deletion of records cannot outlive a later one, so they count by their topic.
        var hidden: [KafkaUUID: Int] = [:]
        for one in all where one.act.movesStart { hidden[one.act.topicID, default: 0] += one.bytes }
        return all.sorted { ($1.rank, $0.bytes, $1.act.id) < ($0.rank, $1.bytes, $0.act.id) }
            .filter { one in
                let (act, bytes) = (one.act, one.bytes)
                guard (act.movesStart ? hidden[act.topicID] ?? 0 : bytes) <= left else {
                    return true
                }
                if act.movesStart { hidden[act.topicID]? -= bytes }
                left -= bytes
                return false
            }
    }
}
