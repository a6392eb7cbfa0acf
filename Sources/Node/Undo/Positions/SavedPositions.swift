import Bytes
import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaProtocol
import NodeCore
import Platform
import ShareDelivery

/// A change of a group's positions that can be undone; its coordinator keeps it.
package struct GroupAct: Sendable, Equatable {
    /// Unique in the cluster, and never a number alone: those are the metadata's acts.
    package var id: String
    package var group: String
    /// One of the kinds that concern a group.
    package var kind: ActSummary.Kind
    package var principal: String?
    package var time: ClusterTime
    package var positions: Int
}

extension GroupAct {
    /// An undo may rewind thousands of groups, so a short list has only this many of those acts.
    static let maxListedRewinds = 100

    /// Whether the undo of a topic has made it.
    var isRewind: Bool { principal == GroupRewind.principal }

    init(_ act: PositionAct, in partition: Int32) {
        let kind: ActSummary.Kind =
            switch act.kind {
            case .reset, .undo, .commits: .resetOffsets
            case .offsetDeletion: .deleteOffsets
            case .groupDeletion: .deleteGroup
            }
        self.init(
            id: "g\(partition).\(act.number)",
            group: act.group,
            kind: kind,
            principal: act.principal,
            time: act.time,
            positions: act.positionCount
        )
    }

    /// Its number at the group's coordinator; no act has -1.
    fileprivate var number: Int64 { id.split(separator: ".").last.flatMap { Int64($0) } ?? -1 }
}

/// The changes that the undo of a ``GroupAct`` would make.
struct GroupUndo: Sendable {
    struct Change: Sendable {
        var topic: String
        var partition: Int32
        /// `nil` where the group has, or had, no position.
        var current: Offset?
        var restored: Offset?
    }

    var changes: [Change] = []
    /// Sentences for what would not come back.
    var missing: [String] = []
}

/// The positions that the group coordinators have saved, for groups' acts and for deleted topics.
package final class SavedPositions: Sendable {
    private static let readTimeout = Nanoseconds.seconds(8)
    private static let saveTimeout = Nanoseconds.seconds(3)
    /// A share group's undo waits 15 s for the leaders of its partitions.
    private static let undoTimeout = Nanoseconds.seconds(25)

    private let cluster: ClusterState
    private let server: PositionServer

    package init(
        cluster: ClusterState,
        groups: GroupService,
        shares: ShareService,
        calls: NodeCallRouter
    ) {
        self.cluster = cluster
        server = PositionServer(cluster: cluster, groups: groups, shares: shares.state)
        calls.register(server)
    }

    /// The acts of one group or of all, oldest first; incomplete if a coordinator did not respond.
    func acts(of group: String?) async -> (acts: [GroupAct], isComplete: Bool) {
        await acts(.list(group: group))
    }

    /// The acts of all groups, with only the latest rewinds.
    func shortList() async -> (acts: [GroupAct], isComplete: Bool, omitsRewinds: Bool) {
        let (all, isComplete) = await acts(
            cluster.image.featureLevel >= .level6 ? .shortList : .list(group: nil)
        )
        let omitted = Set(all.filter(\.isRewind).dropLast(GroupAct.maxListedRewinds).map(\.id))
        return (all.filter { !omitted.contains($0.id) }, isComplete, !omitted.isEmpty)
    }

    private func acts(_ request: PositionRequest) async -> (acts: [GroupAct], isComplete: Bool) {
        let (responses, isComplete) = await send(request)
        // A coordinator's order holds also where its leaders' clocks have differed.
        let timed = responses.flatMap { response in
            var time = ClusterTime.min
            return response.acts.map { act in
                time = max(time, act.time)
                return (time: time, act: act)
            }
        }
        return (timed.sorted { $0.time < $1.time }.map(\.act), isComplete)
    }

    /// - Throws: If the act is gone, the group has members, or its coordinator does not respond.
    func plan(_ act: GroupAct) async throws(MetadataError) -> GroupUndo {
        try await ask(.plan(group: act.group, number: act.number)).undo
    }

    func undo(_ act: GroupAct, by principal: String?) async throws(MetadataError) {
        let request = PositionRequest.undo(
            group: act.group,
            number: act.number,
            principal: principal
        )
        let latest = await acts(of: act.group).acts.last?.number ?? act.number
        var retries = LeaderRetries(on: cluster.loop)
        var mayBeDone = false
        while true {
            do {
                _ = try await ask(request, within: Self.undoTimeout)
                return
            } catch {
                // An attempt without a response may have replaced the act with the undo's own.
                if mayBeDone, error.code == .resourceNotFound,
                    let last = await acts(of: act.group).acts.last, last.number > latest,
                    last.principal == principal
                {
                    return
                }
                guard error.isLeaderChange, await retries.pause() else { throw error }
                mayBeDone = true
            }
        }
    }

    func purge(_ act: GroupAct) async throws(MetadataError) {
        _ = try await ask(.purge(group: act.group, number: act.number))
    }

    /// The groups whose positions would return with the act's deleted topic, or be copied from its
    /// compacted one, and sentences for those that were lost; `nil` if a coordinator did not respond.
    func groups(of act: UndoAct) async -> (groups: [String], missing: [String])? {
        let (responses, isComplete) = await send(.groups(act: act.id))
        guard isComplete else { return nil }
        return (
            responses.flatMap(\.groups).sorted(), Set(responses.flatMap(\.undo.missing)).sorted()
        )
    }

    /// Gives the act's kept topic its positions under the name; returns whether every coordinator
    /// did.
    ///
    /// A deleted topic gets the saved positions, and a compaction's copy those of its source.
    func restore(_ act: UndoAct, as name: String) async -> Bool {
        await send(.restore(act: act.id, name: name)).isComplete
    }

    /// Whether every coordinator has saved the positions below the new starts.
    func save(before moves: [StartMove]) async -> Bool {
        await send(.save(moves), within: Self.saveTimeout).isComplete
    }

    /// The groups that an undo concerns, sorted; `nil` if a coordinator did not respond.
    func planRewind(_ scope: RewindScope) async -> (groups: [RewindSummary], hasLostOffsets: Bool)?
    {
        guard cluster.image.featureLevel >= .level5 else { return ([], false) }
        let (responses, isComplete) = await send(.planRewind(scope))
        guard isComplete else { return nil }
        return (
            responses.flatMap(\.rewinds).sorted { $0.group < $1.group },
            responses.contains(where: \.hasLostOffsets)
        )
    }

    /// Returns whether every coordinator has rewound its groups.
    func rewind(_ scope: RewindScope) async -> Bool {
        guard cluster.image.featureLevel >= .level5 else { return true }
        return await send(.rewind(scope)).isComplete
    }

    /// Per partition, the first job that the group's acts need; `nil` if its coordinator did not respond.
    func firstKeptJobs(of group: String) async -> [PartitionID: Offset]? {
        guard await cluster.metadata.isCurrent() else { return nil }
        let (responses, isComplete) = await send(.keptJobs(group: group))
        return isComplete ? responses.first?.firstKeptJobs ?? [:] : nil
    }

    private func ask(
        _ request: PositionRequest,
        within timeout: Nanoseconds = readTimeout
    ) async throws(MetadataError) -> PositionResponse {
        precondition(request.group != nil, "\(request) has more than one coordinator")
        guard let response = await send(request, within: timeout).responses.first else {
            throw MetadataError(
                .coordinatorNotAvailable,
                "the group's coordinator does not respond; see chronik undo list, and try again"
            )
        }
        if let failure = response.failure { throw failure }
        return response
    }

    /// Returns one response per coordinator, by partition; complete if all have responded without
    /// an error.
    ///
    /// All nodes are asked, since this one's view of the leaders may be out of date.
    private func send(
        _ request: PositionRequest,
        within timeout: Nanoseconds = readTimeout
    ) async -> (responses: [PositionResponse], isComplete: Bool) {
        let image = cluster.image
        let wanted = PositionServer.offsetsPartitions(of: request.group, in: image)
        guard image.featureLevel >= .level4, !wanted.isEmpty else { return ([], true) }
        let nodes = cluster.nodeIDs.filter(cluster.isLive)
        let all = await cluster.loop.mapInTasks(nodes) {
            await self.send(request, to: $0, within: timeout)
        }
        let responses = Dictionary(all.joined().map { ($0.partition, $0) }) {
            // An unconfirmed leader's success says nothing about its successor's failure.
            ($0.failure == nil) == request.needsConfirmedLeader ? $0 : $1
        }
        let isComplete = wanted.allSatisfy { responses[$0].map { $0.failure == nil } ?? false }
        return (wanted.compactMap { responses[$0] }, isComplete)
    }

    private func send(
        _ request: PositionRequest,
        to node: NodeID,
        within timeout: Nanoseconds
    ) async -> [PositionResponse] {
        guard node != cluster.nodeID else { return await server.respond(to: request) }
        let responses = try? await cluster.network?.send(
            request.call,
            request,
            to: node,
            within: timeout
        )
        // The caller sees which coordinators are missing.
        return responses ?? []
    }
}
