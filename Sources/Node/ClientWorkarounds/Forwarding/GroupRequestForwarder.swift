import Bytes
import ClusterMetadata
import ControlPlane
import Coordination
import KafkaClient
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform
import RaftRuntime
import RecordAPIs
import Synchronization

/// Passes a request that has reached a former coordinator on to the present one.
///
/// The admin clients of librdkafka and kafka-python never look for another coordinator while the one
/// that they remember runs, and librdkafka's consumer never repeats a refused OffsetFetch.
package final class GroupRequestForwarder: Sendable {
    /// How long a request waits for a coordinator, as during an election.
    private static let timeout = Nanoseconds.seconds(5)
    /// A quarter of the calls that a node serves for one peer, which leaves capacity for others.
    private static let maxCalls = 64

    private enum Attempt<Response> {
        case served(Response?)
        /// There is no coordinator to ask at the moment.
        case unavailable
        /// The coordinator runs an older release or lacks the client's listener, or a message is
        /// too large.
        case impossible
    }

    /// A connection's requests in progress, by group; only commits overlap.
    private final class Requests: ConnectionState {
        private let groups = Mutex<[String: (count: Int, haveOverlapped: Bool)]>([:])

        func begin(_ group: String) {
            groups.withLock { groups in
                let earlier = groups[group]?.count ?? 0
                groups[group] = (earlier + 1, earlier > 0)
            }
        }

        func end(_ group: String) {
            groups.withLock { groups in
                // A count that is too low would let one commit overtake another.
                precondition(groups[group] != nil, "a request of group \(group) ends twice")
                groups[group]?.count -= 1
                if groups[group]?.count == 0 { groups[group] = nil }
            }
        }

        func haveOverlapped(_ group: String) -> Bool {
            groups.withLock { $0[group]?.haveOverlapped ?? false }
        }
    }

    private let groups: GroupService
    private let nodes: RunningNodes
    private let metrics: WorkaroundMetrics
    private let calls = Atomic(0)

    init(groups: GroupService, nodes: RunningNodes, metrics: WorkaroundMetrics) {
        self.groups = groups
        self.nodes = nodes
        self.metrics = metrics
    }

    /// Returns the response of the group's coordinator, or else this node's refusal.
    ///
    /// `locally` is called first, without a suspension before it, and again if this node becomes
    /// the coordinator. The caller must have authorized the request.
    package func respond<Request: GroupRequest>(
        to request: Request,
        version: Int16,
        _ context: RequestContext,
        locally: () async throws(ConnectionEnd) -> Request.Response?
    ) async throws(ConnectionEnd) -> Request.Response? {
        let client = context.client
        guard let group = request.forwardedGroup, let library = ClientLibrary(of: client) else {
            return try await locally()
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .offsetFetchRefused { return try await locally() }
        #endif
        client.state(GroupUse.self).note()
        let requests = client.state(Requests.self)
        requests.begin(group)
        defer { requests.end(group) }
        let deadline = client.loop.clock.monotonic + Self.timeout
        var response = try await locally()
        var isRetry = false
        attempts: while Request.lacksCoordinator(response) {
            if isRetry {
                await client.loop.sleep(for: RunningNodes.pollInterval)
                // A waiting request hides the connection's end, and its client may have committed
                // elsewhere by now.
                if Request.apiKey == .offsetCommit, client.waitingAPI != nil { break }
            }
            isRetry = true
            // One of a group's overlapping commits could overtake another. A consumer sends those,
            // and finds its coordinator after a refusal.
            let timeLeft = deadline - client.loop.clock.monotonic
            guard timeLeft > 0, !client.hasEnded, !requests.haveOverlapped(group) else { break }
            guard let node = groups.coordinator(of: group), nodes.contains(node) else { continue }
            guard node != nodes.cache.nodeID else {
                response = try await locally()
                continue
            }
            switch await forward(request, version: version, to: node, context, within: timeLeft) {
            case .served(let served): response = served
            case .unavailable: break
            case .impossible: break attempts
            }
        }
        // On this error librdkafka's consumer hangs, and its admin client crashes.
        if library == .librdkafka, Request.apiKey == .offsetFetch,
            Request.response(response, has: .notCoordinator)
        {
            metrics.closedOffsetFetches.increment()
            throw ConnectionEnd(
                reason: "this node cannot get a group's offsets from their coordinator;"
                    + " the client should look for it again"
            )
        }
        return response
    }

    private func forward<Request: GroupRequest>(
        _ request: Request,
        version: Int16,
        to node: NodeID,
        _ context: RequestContext,
        within nanoseconds: Nanoseconds
    ) async -> Attempt<Request.Response> {
        let callCount = calls.add(1, ordering: .relaxed).newValue
        defer { calls.subtract(1, ordering: .relaxed) }
        guard callCount <= Self.maxCalls else { return .unavailable }
        guard let network = nodes.network,
            let forwarded = try? ForwardedGroupRequest(request, version: version, context)
        else { return .impossible }
        let frame: ByteSlice
        do {
            let call = ForwardedGroupRequests.call
            frame = try await network.send(call, forwarded, to: node, within: nanoseconds)
        } catch {
            switch error {
            case .failed(.timedOut), .failed(.unreachable), .failed(.overloaded):
                return .unavailable
            case .failed(.refused):
                // From level 6 on every node knows the call, so this one is starting or busy.
                return nodes.cache.image.featureLevel >= .level6 ? .unavailable : .impossible
            case .failed(.tooLarge), .malformedResponse: return .impossible
            }
        }
        let id = context.correlationID
        guard let response = try? Request.response(in: frame, version: version, correlationID: id)
        else { return .impossible }
        if !Request.lacksCoordinator(response) {
            metrics.forwardedRequests.increment()
            CoverageMark.groupRequestForwarded.hit()
        }
        return .served(response)
    }
}

extension GroupRequest {
    fileprivate static func response(_ response: Response?, has error: ErrorCode) -> Bool {
        response.map(errorCodes)?.contains(error.rawValue) ?? false
    }

    fileprivate static func lacksCoordinator(_ response: Response?) -> Bool {
        Self.response(response, has: .notCoordinator)
            || Self.response(response, has: .coordinatorLoadInProgress)
    }
}
