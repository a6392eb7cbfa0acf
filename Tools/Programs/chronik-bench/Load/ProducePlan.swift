import Compression
import KafkaClient
import Platform

/// The work of all producers together.
struct ProducePlan: Sendable {
    let layout: TopicLayout
    let acks: Int16
    let isIdempotent: Bool
    let producers: Int
    let inFlight: Int
    let recordBytes: Int
    let recordsPerRequest: Int
    let codec: Codec
    /// Whether consumers read each batch's send time from it.
    let measuresEndToEnd: Bool
    let retryTimeout: Nanoseconds
    /// The number of records of all producers; `nil` to send until the time is over.
    let records: Int?
    let durationNanoseconds: Int64?
    /// When each request is sent; `nil` to send as soon as possible.
    let schedule: SendSchedule?
    /// Set if the one producer is a ``KeyedProducer``.
    let keyed: KeyedPlan?

    init(_ settings: BenchSettings, _ layout: TopicLayout) {
        self.layout = layout
        acks = settings.acks
        isIdempotent = settings.isIdempotent
        producers = settings.producers
        inFlight = settings.inFlight
        recordBytes = settings.recordBytes
        recordsPerRequest = settings.effectiveRecordsPerRequest
        codec = settings.compression
        measuresEndToEnd = settings.measuresEndToEnd
        keyed = settings.keyedPlan(partitions: layout.partitionCount)
        retryTimeout = settings.retryTimeout
        records = settings.records
        durationNanoseconds = settings.effectiveDuration
        schedule = settings.rate.map {
            SendSchedule(
                rate: $0,
                recordsPerRequest: settings.effectiveRecordsPerRequest,
                producers: settings.producers
            )
        }
    }

    /// The partitions of one producer: those of one leader, or of several if producers are fewer.
    func partitions(of producer: Int) -> [Int32] {
        let leaders = layout.leaders
        guard producers < leaders.count else { return leaders[producer % leaders.count].partitions }
        return stride(from: producer, to: leaders.count, by: producers)
            .flatMap { leaders[$0].partitions }.sorted()
    }

    func template(of producer: Int, version: Int16) throws(ClientError) -> ProduceTemplate {
        try ProduceTemplate(
            topic: layout.topic,
            acks: acks,
            version: version,
            records: recordsPerRequest,
            recordBytes: recordBytes,
            seed: UInt64(producer),
            codec: codec,
            compressesEachRequest: measuresEndToEnd
        )
    }

    /// The number of requests of one producer: an equal share, with the remainder going to the
    /// first ones.
    func requests(of producer: Int) -> Int {
        guard let records else { return .max }
        let requests = (records + recordsPerRequest - 1) / recordsPerRequest
        return requests / producers + (producer < requests % producers ? 1 : 0)
    }
}
