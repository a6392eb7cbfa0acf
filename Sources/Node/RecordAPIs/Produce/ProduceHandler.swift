import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform
import Security

/// Produce: appends batches, and answers when what `acks` asks for has happened.
///
/// acks=1 is answered once the batches are durable on this node, acks=all once they are on a majority:
/// on a group of one voter the two are the same moment. acks=0 is over when acks=1 is, or its sender
/// would outrun the disk, and is answered with nothing; or with the end of the connection when a batch
/// could not be appended or may be lost: nothing else tells the producer to look for another leader.
///
/// What another node leads is refused, or passed on to that node where there is a ``ProduceProxy``.
package final class ProduceHandler: CallbackHandler {
    package static let versions: ClosedRange<Int16> = 3...13

    let cache: MetadataCache
    let levels: FeatureLevels
    /// `nil` if clients are to go to the leaders themselves.
    let proxy: ProduceProxy?
    let barrier: WriteBarrier
    /// By the index of their loop.
    let pools: [AppendPlanPool]

    package init(
        cache: MetadataCache,
        levels: FeatureLevels,
        proxy: ProduceProxy?,
        barrier: WriteBarrier
    ) {
        self.barrier = barrier
        self.cache = cache
        self.levels = levels
        self.proxy = proxy
        pools = cache.shards.indices.map { _ in AppendPlanPool() }
    }

    private func plan(on loop: EventLoop) -> AppendPlan {
        pools[loop.index].take() ?? AppendPlan(on: loop, cache: cache)
    }

    package func begin(
        _ request: ProduceRequest,
        _ context: RequestContext,
        _ response: HandlerResponse<ProduceRequest>
    ) {
        let loop = context.client.loop
        if context.access.isAudited, context.access.isUnrestricted {
            barrier.produces[loop.index].superUserAt = loop.clock.monotonicNanoseconds
        }
        plan(on: loop).start(
            request,
            version: context.apiVersion,
            isAdmitted: response.pending.isAdmitted,
            of: self,
            from: .client(context.client, response)
        )
    }

    /// Appends what another node passes on, and tells it what came of it whatever `acks` says.
    ///
    /// `loop` is the one it is called on.
    func appendForwarded(
        _ request: ProduceRequest,
        version: Int16,
        isAdmitted: Bool,
        on loop: EventLoop,
        respondingTo sender: UnsafeContinuation<ProduceResponse, Never>
    ) {
        plan(on: loop).start(
            request,
            version: version,
            isAdmitted: isAdmitted,
            of: self,
            from: .node(sender)
        )
    }
}

/// Who sent a produce, and waits for its response.
enum ProduceSender {
    case client(ClientConnection, HandlerResponse<ProduceRequest>)
    /// A node that passed it on; it is not passed on again.
    case node(UnsafeContinuation<ProduceResponse, Never>)

    var identity: ClientIdentity? {
        if case .client(let client, _) = self { client.identity } else { nil }
    }

    /// Call it once, when every batch of the plan has its result.
    func respond(to plan: AppendPlan, in cache: MetadataCache) {
        switch self {
        case .node(let continuation): continuation.resume(returning: plan.response(nil))
        case .client(let client, let reply):
            if plan.request.acks != 0 {
                var response = plan.response(ClientAddresses(for: client, in: cache))
                if reply.version < 4 { response.translateErrors() }
                reply.give(response)
            } else if let failure = plan.firstFailure {
                reply.close(ConnectionEnd(reason: failure))
            } else {
                reply.give(nil)
            }
        }
    }
}

extension ProduceResponse {
    /// Before version 4 clients do not know the error of a disk.
    fileprivate mutating func translateErrors() {
        for topic in responses.indices {
            for place in responses[topic].partitionResponses.indices {
                responses[topic].partitionResponses[place].errorCode.hideStorageError()
            }
        }
    }
}

extension Int16 {
    /// Has clients that do not know the error of a disk look for another leader.
    mutating func hideStorageError() {
        if self == ErrorCode.kafkaStorageError.rawValue {
            self = ErrorCode.notLeaderOrFollower.rawValue
        }
    }
}
