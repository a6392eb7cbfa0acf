import KafkaClient
import KafkaProtocol
import Platform

/// The state that the producers, or the consumers, of one event loop share.
final class LoadContext: @unchecked Sendable {
    // Unchecked: confined to `loop`.
    let loop: EventLoop
    let leaders: LeaderCache
    let decoder = RecordDecoder()
    var tally = Tally()

    init(_ layout: TopicLayout, brokers: [SocketAddress], on loop: EventLoop) {
        self.loop = loop
        leaders = LeaderCache(layout, ClusterClient(bootstrap: brokers, .bench, on: loop))
    }

    var now: Int64 { loop.clock.monotonicNanoseconds }
}
