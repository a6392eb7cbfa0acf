import ClusterMetadata
import KafkaProtocol
import NodeCore
import Partitions
import Platform

/// Keeps a move from removing a replica that has records which a filling replica still lacks.
final class RemovalGate: @unchecked Sendable {
    // Unchecked: confined to the loop of its shard.
    private struct Survey {
        let leaving: [NodeID]
        let staying: [NodeID]
        /// `nil` while the replicas are asked.
        var result: (needed: [NodeID], at: MonotonicTime)?
    }

    /// How long a result is used.
    private static let lifetime = Nanoseconds.milliseconds(500)

    private let shard: PartitionShard
    /// By Raft group.
    private var surveys: [UInt64: Survey] = [:]

    init(shard: PartitionShard) { self.shard = shard }

    /// Those of the `leaving` replicas that must stay for now: all, until the replicas are asked.
    ///
    /// `leaving` are on live nodes, so a heal does not wait. `staying` have caught up.
    func needed(among leaving: [NodeID], by staying: [NodeID], of group: UInt64) -> [NodeID] {
        shard.loop.preconditionInEventLoop()
        guard !leaving.isEmpty,
            shard.assumeIsolated({ $0.partition(ofGroup: group)?.wasEverTiered == true })
        else { return [] }
        if let survey = surveys[group] {
            guard let (needed, time) = survey.result else { return leaving }
            if survey.leaving == leaving, survey.staying == staying,
                shard.loop.clock.monotonic - time < Self.lifetime
            {
                return needed
            }
        }
        surveys[group] = Survey(leaving: leaving, staying: staying)
        Task(executorPreference: shard.loop) { [self] in
            let fills = await shard.fills(of: group, on: leaving + staying)
            let needed = needed(among: leaving, by: staying, fills)
            surveys[group]?.result = (needed, shard.loop.clock.monotonic)
        }
        return leaving
    }

    /// Forgets the results for the groups that no longer move.
    func keep(only moving: Set<UInt64>) {
        guard !surveys.isEmpty else { return }
        surveys = surveys.filter { moving.contains($0.key) || $0.value.result == nil }
    }

    private func needed(
        among leaving: [NodeID],
        by staying: [NodeID],
        _ fills: [NodeID: ReplicaFill]
    ) -> [NodeID] {
        // Below level 6 a node may be of a release that never responds. It takes snapshots whole.
        let allCanRespond = shard.localNode.published.current.featureLevel >= .level6
        if allCanRespond, staying.contains(where: { fills[$0] == nil }) { return leaving }
        let filling = staying.compactMap { fills[$0] }.filter(\.isFilling)
        guard let latest = filling.map(\.localStart).max() else { return [] }
        return leaving.filter { fills[$0]?.localStart ?? .zero < latest }
    }
}
