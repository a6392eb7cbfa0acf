import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform
import Security

/// Produce: appends batches, and responds when they are as durable as `acks` requires.
///
/// acks=1 is acknowledged once the batches are durable on this node, and acks=all once they are
/// durable on a majority. With a single voter the two are the same moment. acks=0 completes at the
/// same point as acks=1, so that its sender cannot outrun the disk, but gets no response. If one of
/// its batches could not be appended or may be lost, the connection is closed, since nothing else
/// makes the producer look for another leader.
///
/// Batches for a partition that another node leads are refused, or forwarded to that node if there
/// is a ``ProduceProxy``.
package final class ProduceHandler: CallbackHandler {
    package static let versions: ClosedRange<Int16> = 3...13

    let cache: MetadataCache
    let levels: FeatureLevels
    /// `nil` if clients must connect to the leaders themselves.
    let proxy: ProduceProxy?
    let barrier: WriteBarrier
    /// One pool per loop, by loop index.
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
            barrier.produces[loop.index].superUserAt = loop.clock.monotonic
        }
        plan(on: loop).start(
            request,
            version: context.apiVersion,
            isAdmitted: response.pending.isAdmitted,
            of: self,
            from: .client(context.client, response)
        )
    }

    /// Appends a produce that another node forwarded, and returns the results whatever `acks` is.
    ///
    /// `loop` is the loop on which this is called.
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

/// The sender of a produce, which waits for its response.
enum ProduceSender {
    case client(ClientConnection, HandlerResponse<ProduceRequest>)
    /// A node that forwarded the produce, which is not forwarded again.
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
                reply.send(response)
            } else if let failure = plan.firstFailure {
                reply.close(ConnectionEnd(reason: failure), insteadOf: plan.response(nil))
            } else if reply.amendment != nil {
                reply.close(.refusedWithoutResponse, insteadOf: plan.response(nil))
            } else {
                reply.send(nil)
            }
        }
    }
}

extension ProduceResponse {
    /// Replaces storage errors, which clients do not know before version 4.
    fileprivate mutating func translateErrors() {
        for topic in responses.indices {
            for index in responses[topic].partitionResponses.indices {
                responses[topic].partitionResponses[index].errorCode.hideStorageError()
            }
        }
    }
}

extension Int16 {
    /// Replaces a storage error with one that makes older clients look for another leader.
    mutating func hideStorageError() {
        if self == ErrorCode.kafkaStorageError.rawValue {
            self = ErrorCode.notLeaderOrFollower.rawValue
        }
    }
}
