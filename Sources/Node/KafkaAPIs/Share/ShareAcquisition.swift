import ControlPlane
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Platform
import ShareDelivery

/// Goes over the partitions of a share session until it has records, or its time is over.
struct ShareAcquisition {
    typealias Results = [(index: Int, result: Result<Delivery, ShareError>)]

    /// How long a fetch that does not wait for records still waits for their read.
    private static let readTimeout = Nanoseconds.milliseconds(100)
    /// After this a waiting fetch checks again whether the node needs its memory.
    private static let longestWait = Nanoseconds.seconds(1)
    private static let memoryInterval = Nanoseconds.milliseconds(10)

    private let request: ShareFetchRequest
    private let member: ShareMember
    private let context: RequestContext
    private let maxBytes: Int
    /// The first partition changes with each request, so that none starves.
    private var shards: [(shard: ShareShard, targets: [ShareTarget])] = []
    private var refused: Results = []

    init(
        _ request: ShareFetchRequest,
        _ session: ShareSessions.Session,
        _ requests: ShareRequests,
        _ context: RequestContext,
        maxBytes: Int
    ) {
        self.request = request
        self.context = context
        self.maxBytes = min(max(0, Int(request.maxBytes)), maxBytes)
        member = session.member
        let (image, count) = (requests.cache.image, session.partitions.count)
        for turn in 0..<count {
            let position = (turn + Int(request.shareSessionEpoch)) % count
            do {
                let groupID = try requests.locate(
                    session.partitions[position],
                    in: image,
                    context.access
                )
                let shard = requests.service.shards[requests.shardIndex(of: groupID)]
                let index = shards.firstIndex { $0.shard === shard } ?? shards.count
                if index == shards.count { shards.append((shard, [])) }
                shards[index].targets.append(ShareTarget(index: position, groupID: groupID))
            } catch {
                refused.append((position, .failure(error)))
            }
        }
    }

    /// By their places in the session: the partitions that have records or an error.
    func run(arrival: MonotonicTime) async -> Results {
        let (client, pool, signal) = (context.client, context.budget.responses, Signal())
        let deadline = arrival + .milliseconds(Int64(max(0, request.maxWaitMs)))
        defer {
            for (shard, targets) in shards { shard.endWait(in: targets, of: member.group, signal) }
        }
        var results: Results = []
        member.beginFetch(firing: signal)
        while !client.hasEnded {
            signal.reset()
            guard member.isFetching(with: signal) else { break }
            let limits = DeliveryLimits(
                records: Int(request.maxRecords),
                bytes: min(maxBytes, pool.share),
                isStrict: request.shareAcquireMode == 1
            )
            var round = ShareFetchRound(
                member: member,
                limits: limits,
                arrival: arrival,
                signal: signal
            )
            let hasMemory = !pool.isFull
            for (shard, targets) in shards where hasMemory && !round.limits.isUsedUp {
                round = await shard.acquire(in: targets, round)
            }
            results = round.results
            let end =
                round.expectsRecords || !hasMemory
                ? max(deadline, arrival + Self.readTimeout) : deadline
            let left = end - client.loop.clock.monotonic
            guard left > 0, !results.contains(where: endsWait), !context.budget.isExhausted else {
                break
            }
            await client.wait(
                for: signal,
                atMost: min(left, hasMemory ? Self.longestWait : Self.memoryInterval)
            )
        }
        return results + refused
    }

    /// As in a fetch, a partition that is unknown does not end the wait: its client would spin.
    private func endsWait(_ entry: Results.Element) -> Bool {
        guard case .failure(let error) = entry.result else { return true }
        return error.code != .unknownTopicOrPartition
    }
}
