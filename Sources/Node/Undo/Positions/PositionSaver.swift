import ClusterMetadata
import ControlPlane
import Coordinators
import KafkaProtocol
import KafkaWire
import NodeCore
import Partitions
import Platform

/// Has all coordinators save their groups' positions before this node's leaders hide records.
///
/// One round is in flight at a time, and serves all partitions that have waited for it. A
/// coordinator that is down delays an act once: the act is then marked, and its undo's plan says so.
package actor PositionSaver: LoopActor, PositionSaving {
    private struct Request {
        let move: StartMove
        let caller: UnsafeContinuation<Bool, Never>
    }

    private static let maxPartitionsPerRound = 4_096
    private static let imageTimeout = Nanoseconds.seconds(2)

    package nonisolated let loop: EventLoop
    private let cluster: ClusterState
    private let positions: SavedPositions
    private var waiting: [Request] = []
    private var isRunning = false

    /// The caller keeps it alive.
    package init(cluster: ClusterState, parts: UndoParts) {
        loop = cluster.loop
        self.cluster = cluster
        positions = parts.positions
    }

    package func save(
        in topicID: KafkaUUID,
        partition: Int32,
        below offset: Offset,
        for act: Int64
    ) async -> Bool {
        // An image without the act may also lack the feature level, and the coordinators.
        await cluster.published.wait(on: loop, nanoseconds: Self.imageTimeout) {
            act < $0.undo.nextID
        }
        guard act < cluster.image.undo.nextID else { return false }
        guard cluster.image.featureLevel >= .level5 else { return true }
        return await withUnsafeContinuation { caller in
            precondition(
                isRunning || waiting.isEmpty,
                "\(waiting.count) requests wait for no round"
            )
            let move = StartMove(act: act, topicID: topicID, starts: [partition: offset])
            waiting.append(Request(move: move, caller: caller))
            guard !isRunning else { return }
            isRunning = true
            Task(executorPreference: loop) { await self.run() }
        }
    }

    private func run() async {
        while !waiting.isEmpty {
            let round = Array(waiting.prefix(Self.maxPartitionsPerRound))
            waiting.removeFirst(round.count)
            var moves: [Int64: StartMove] = [:]
            for move in round.map(\.move) {
                moves[move.act, default: move].starts.merge(move.starts, uniquingKeysWith: max)
            }
            let mayHide = await save(before: moves.values.sorted { $0.act < $1.act })
            for request in round { request.caller.resume(returning: mayHide) }
        }
        isRunning = false
    }

    private func save(before moves: [StartMove]) async -> Bool {
        var retries = LeaderRetries(on: loop)
        while await !positions.save(before: moves) {
            let undo = cluster.image.undo
            let unmarked = moves.map(\.act).filter {
                undo[$0] != nil && undo.positions(of: $0) == .saved
            }
            guard !unmarked.isEmpty, await retries.pause() else { return await mark(unmarked) }
        }
        return true
    }

    private func mark(_ acts: [Int64]) async -> Bool {
        for act in acts {
            let command = MetadataCommand(.undo(.setPositions(act: act, .partlySaved)))
            guard (try? await cluster.metadata.write(command).requireDone()) != nil else {
                return false
            }
        }
        return true
    }
}
