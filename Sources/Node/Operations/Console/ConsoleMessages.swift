import Bytes
import ClusterMetadata
import KafkaMessages
import NodeCore
import Platform
import Security

/// A Kafka request that the console sends on behalf of its user, to this node or another.
///
/// The response is the Kafka response without its length prefix, or empty if the node would close
/// the connection, or ``loginRequired``.
struct ForwardedRequest: Sendable, Equatable, BinaryCodable {
    /// Nodes below feature level 3 do not accept these requests, nor DeleteRecords below level 5.
    static let writes: [APIKey] = [
        .produce, .deleteGroups, .alterShareGroupOffsets, .deleteRecords,
    ]

    /// All requests that the console sends to another node; none of them waits for long.
    ///
    /// Nodes below feature level 4 do not accept OffsetFetch.
    private static let apis: [APIKey] =
        writes + [
            .fetch, .listOffsets, .offsetCommit, .describeGroups, .consumerGroupDescribe,
            .describeConfigs, .listTransactions, .describeTransactions, .describeAcls,
            .describeUserScramCredentials, .shareGroupDescribe, .streamsGroupDescribe, .offsetFetch,
        ]

    /// The response to an anonymous caller whom the node's listeners would not serve.
    static let loginRequired: [UInt8] = [1]

    let principal: Principal
    let groups: [Principal]
    let host: String
    let frame: ByteSlice

    init(from client: ClientIdentity, frame: ByteSlice) {
        (principal, groups, host) = (client.principal, client.groups, client.host)
        self.frame = frame
    }

    var api: APIKey? {
        var reader = ByteReader(frame)
        return (try? reader.read(Int16.self)).flatMap(APIKey.init)
    }

    /// Whether the request reads or changes a partition, or changes a group.
    var touchesData: Bool {
        (Self.writes + [.fetch, .listOffsets, .offsetCommit]).contains { $0 == api }
    }

    /// Version 2 adds the groups, and needs feature level 6.
    static let layout = Layout<Self>(cases: [
        Case(1, fields(groups: .constant([]))) { $0.groups.isEmpty },
        Case(2, fields(groups: .groups)) { _ in true },
    ]) { .unsupportedVersion(Int16($0)) }
    .require(
        { $0.api.map(apis.contains) ?? false },
        else: { .unsupportedVersion($0.api?.rawValue ?? -1) }
    )

    private static func fields(groups: Layout<[Principal]>) -> Layout<Self> {
        Layout(
            {
                Self(
                    from: ClientIdentity(principal: $0, groups: $1, host: $2, listener: ""),
                    frame: $3
                )
            },
            fields: Field(\Self.principal, as: principal),
            Field(\Self.groups, as: groups),
            Field(\Self.host, as: .shortText),
            Field(\Self.frame, as: .rest)
        )
    }

    private static let principal = Layout<String>.shortText.map(
        { Principal($0) },
        encoding: \.description,
        else: { _ in .invalidLength(0) }
    )
}

/// A node's load, now and in the last minutes.
struct NodeActivity: Sendable, Equatable, BinaryCodable {
    /// The traffic and latency of one interval.
    struct Sample: Sendable, Equatable, BinaryCodable {
        /// The interval's end: a multiple of its length, so that nodes agree.
        var time: WallTime
        var bytesIn: Int64
        var bytesOut: Int64
        var recordsIn: Int64
        /// The produce latency in microseconds; -1 if there were no produces.
        var median: Int64
        var p99: Int64

        static let layout = Layout(
            Self.init,
            \.time,
            \.bytesIn,
            \.bytesOut,
            \.recordsIn,
            \.median,
            \.p99
        )
    }

    static let intervalMilliseconds: Int64 = 5_000
    static let maxSamples = 180

    var release = ""
    var uptimeMilliseconds: Int64 = 0
    var connections: Int64 = 0
    /// -1 if unknown.
    var freeBytes: Int64 = -1
    var totalBytes: Int64 = -1
    /// Oldest first.
    var samples: [Sample] = []

    static let layout = Layout.constant(Self())
        .then(\.release, as: .shortText)
        .then(\.uptimeMilliseconds)
        .then(\.connections)
        .then(\.freeBytes)
        .then(\.totalBytes)
        .then(\.samples, as: .repeated(Sample.layout, limit: maxSamples))
        .version(1)
}
