import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Synchronization

/// Fetch: reads up to the high watermark, and waits for more when there is too little.
///
/// Incremental sessions are KIP-227, leader epochs KIP-320, topic ids KIP-516.
struct FetchHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 4...17

    let broker: BrokerServices

    func handle(_ request: FetchRequest, _ context: RequestContext) async -> FetchResponse? {
        let sessions = broker.sessions[context.client.loop.index]
        let plan: FetchPlan
        switch await sessions.open(request, usesTopicIDs: context.apiVersion >= 13) {
        case .rejected(let code):
            var response = FetchResponse()
            response.errorCode = code.rawValue
            return response
        case .plan(let made): plan = made
        }
        if plan.sessionID != 0 && !plan.isIncremental {
            sessions.keep(plan.sessionID, for: context.client)
        }
        // From here on consumers know that they may read from followers (KIP-392).
        let mayFollow = context.apiVersion >= 11 && request.isFromConsumer
        var reader = FetchReader(
            broker: broker,
            request: request,
            plan: plan,
            client: context.client,
            mayFollow: mayFollow
        )
        await reader.read()
        reader.rememberReferrals()
        var response = await sessions.close(plan, reader.results)
        if context.apiVersion < 6 { response.translateErrors() }
        if context.apiVersion >= 16 {
            response.nodeEndpoints = LeaderHints.endpoints(in: broker.image, among: reader.results)
            {
                $0.outcome.leader
            }
        }
        return response
    }
}

/// One fetch, from the first look to the last.
private struct FetchReader {
    private let broker: BrokerServices
    private let client: ClientConnection
    private let plan: FetchPlan
    private let maxBytes: Int
    private let minBytes: Int
    private let deadline: Int64
    private(set) var results: [FetchResult]
    /// Partitions to read, as places in `plan.partitions`, by the loop of their shard; in the client's
    /// order, for who comes first is sure of its part.
    private var byLoop: [(loop: Int, places: [Int])] = []

    private let mayFollow: Bool
    /// Of a consumer that may be sent to a follower, but for the partitions at these places.
    private let rack: String?
    private var servedHere: Set<Int> = []

    init(
        broker: BrokerServices,
        request: FetchRequest,
        plan: FetchPlan,
        client: ClientConnection,
        mayFollow: Bool
    ) {
        self.mayFollow = mayFollow
        rack = mayFollow && !request.rackId.isEmpty ? request.rackId : nil
        self.broker = broker
        self.client = client
        self.plan = plan
        maxBytes = min(max(0, Int(request.maxBytes)), broker.settings.fetchMaxBytes)
        minBytes = min(Int(request.minBytes), maxBytes)
        deadline =
            client.loop.clock.monotonicNanoseconds + .milliseconds(Int64(max(0, request.maxWaitMs)))
        results = plan.partitions.map { _ in FetchResult(outcome: ReadOutcome(error: .none)) }
        let image = broker.image
        for (place, partition) in plan.partitions.enumerated() {
            switch FetchReader.locate(partition, in: image) {
            case .success(let found):
                results[place].topic = found.name
                results[place].groupID = found.groupID
                let loop = Placement.loop(of: found.groupID, of: broker.shards.count)
                if let known = byLoop.firstIndex(where: { $0.loop == loop }) {
                    byLoop[known].places.append(place)
                } else {
                    byLoop.append((loop, [place]))
                }
            case .failure(let problem):
                results[place].outcome = ReadOutcome(error: problem.code)
            }
        }
        if rack != nil { findServedHere() }
    }

    private mutating func findServedHere() {
        let now = client.loop.clock.monotonicNanoseconds
        client.referrals.withLock { referrals in
            for (place, partition) in plan.partitions.enumerated() {
                let group = results[place].groupID
                if !referrals.mayRefer(group, at: partition.fetchOffset, now: now) {
                    servedHere.insert(place)
                }
            }
        }
    }

    func rememberReferrals() {
        guard rack != nil else { return }
        // Who asks again where there was nothing yet has not been sent in vain.
        let referred = results.indices.filter {
            results[$0].outcome.preferredReplica != nil
                && plan.partitions[$0].fetchOffset < results[$0].outcome.highWatermark
        }
        guard !referred.isEmpty else { return }
        let now = client.loop.clock.monotonicNanoseconds
        client.referrals.withLock { referrals in
            for place in referred {
                let offset = plan.partitions[place].fetchOffset
                referrals.refer(results[place].groupID, at: offset, now: now)
            }
        }
    }

    private struct Unknown: Error { let code: ErrorCode }

    private static func locate(
        _ partition: FetchPlan.Partition,
        in image: MetadataImage
    ) -> Result<(name: String, groupID: UInt64), Unknown> {
        let topic =
            partition.topicID == .zero
            ? image.topic(partition.topic) : image.topic(partition.topicID)
        guard let topic else {
            return .failure(
                Unknown(
                    code: partition.topicID == .zero ? .unknownTopicOrPartition : .unknownTopicId
                )
            )
        }
        guard partition.index >= 0, Int(partition.index) < topic.partitions.count else {
            return .failure(Unknown(code: .unknownTopicOrPartition))
        }
        return .success((topic.name, topic.partitions[Int(partition.index)].groupID))
    }

    private func id(_ place: Int) -> TopicPartition {
        TopicPartition(topic: results[place].topic, partition: plan.partitions[place].index)
    }

    /// Reads until there is enough, something is wrong that the client must know, time is up, or
    /// nobody is there any more.
    mutating func read() async {
        await readOnce()
        while !isEnough && !client.hasEnded {
            let left = deadline - client.loop.clock.monotonicNanoseconds
            guard left > 0 else { return }
            let signal = FetchSignal()
            await register(signal)
            // What was committed between the look and the registration has woken nobody.
            await readOnce()
            if !isEnough { await client.wait(for: signal, atMost: left) }
            await unregister(signal)
            await readOnce()
            // All there is was read again for what has come: not for every commit.
            if !isEnough && !isNothing { await client.loop.sleep(nanoseconds: Self.pause) }
        }
    }

    private static let pause = Int64.milliseconds(5)

    private var isNothing: Bool { results.allSatisfy(\.outcome.records.isEmpty) }

    private var isEnough: Bool {
        var bytes = 0
        for result in results {
            if result.outcome.mustBeTold || result.outcome.isFinal { return true }
            bytes += result.outcome.records.count
        }
        return bytes >= minBytes || plan.partitions.isEmpty
    }

    private mutating func readOnce() async {
        var left = maxBytes
        var mustReturnOne = true
        for (loop, places) in byLoop {
            let items = places.map { place in
                let partition = plan.partitions[place]
                return ReadItem(
                    partition: id(place),
                    groupID: results[place].groupID,
                    offset: partition.fetchOffset,
                    maxBytes: partition.maxBytes,
                    currentLeaderEpoch: partition.currentLeaderEpoch,
                    lastFetchedEpoch: partition.lastFetchedEpoch,
                    mayFollow: mayFollow,
                    rack: servedHere.contains(place) ? nil : rack
                )
            }
            let outcomes = await broker.shards[loop].read(
                items,
                maxBytes: left,
                mustReturnOne: mustReturnOne
            )
            for (place, outcome) in zip(places, outcomes) {
                results[place].outcome = outcome
                left -= outcome.records.count
                if !outcome.records.isEmpty { mustReturnOne = false }
            }
        }
    }

    private func register(_ signal: FetchSignal) async {
        for (loop, places) in byLoop {
            await broker.shards[loop].notify(signal, of: places.map(id))
        }
    }

    private func unregister(_ signal: FetchSignal) async {
        for (loop, places) in byLoop {
            await broker.shards[loop].forget(signal, of: places.map(id))
        }
    }
}

extension FetchResponse {
    /// Before version 6 clients do not know the error of a disk.
    fileprivate mutating func translateErrors() {
        for topic in responses.indices {
            for place in responses[topic].partitions.indices {
                responses[topic].partitions[place].errorCode.hideStorageError()
            }
        }
    }
}

extension FetchRequest {
    fileprivate var isFromConsumer: Bool { replicaId < 0 && replicaState.replicaId < 0 }
}

extension ReadOutcome {
    /// Whether there is something in it beside records.
    var mustBeTold: Bool { error != .none || diverging != nil || preferredReplica != nil }
}
