import Bytes
import KafkaMessages
import NodeCore
import Security

/// A Kafka request that the console sends in its user's name, here or to another node.
///
///     version u8 = 1, principal and host as u16 length and bytes, the request without its length
///
/// The response is Kafka's without its length, or empty if the node would close the connection, or
/// ``loginRequired``.
struct ForwardedRequest: Sendable, Equatable {
    /// Nodes below feature level 3 do not take these.
    static let writes: [APIKey] = [.produce, .deleteGroups, .alterShareGroupOffsets]

    /// All that the console sends to another node; none waits for long.
    ///
    /// Nodes below feature level 4 do not take OffsetFetch.
    private static let apis: [APIKey] =
        writes + [
            .fetch, .listOffsets, .offsetCommit, .describeGroups, .consumerGroupDescribe,
            .describeConfigs, .listTransactions, .describeTransactions, .describeAcls,
            .describeUserScramCredentials, .shareGroupDescribe, .streamsGroupDescribe, .offsetFetch,
        ]

    /// The response to an anonymous caller whom the node's listeners would not serve.
    static let loginRequired: [UInt8] = [1]

    let principal: Principal
    let host: String
    let frame: ByteSlice

    init(from client: ClientIdentity, frame: ByteSlice) {
        (principal, host) = (client.principal, client.host)
        self.frame = frame
    }

    var api: APIKey? {
        var reader = ByteReader(frame)
        return (try? reader.read(Int16.self)).flatMap(APIKey.init)
    }

    /// Whether it reads or changes a partition, or changes a group.
    var touchesData: Bool {
        (Self.writes + [.fetch, .listOffsets, .offsetCommit]).contains { $0 == api }
    }

    func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 128 + frame.count)
        writer.write(UInt8(1))
        writer.write(shortText: principal.description)
        writer.write(shortText: host)
        writer.write(frame)
        return writer.finishContiguous()
    }

    init(decoding slice: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(slice)
        let version: UInt8 = try reader.read()
        guard version == 1 else { throw .unsupportedVersion(Int16(version)) }
        guard let principal = Principal(try reader.readShortText()) else { throw .invalidLength(0) }
        self.principal = principal
        host = try reader.readShortText()
        frame = try reader.readSlice(reader.remaining)
        reader = ByteReader(frame)
        let key: Int16 = try reader.read()
        guard Self.apis.contains(where: { $0.rawValue == key }) else {
            throw .unsupportedVersion(key)
        }
    }
}

/// A node's load, now and in the last minutes.
///
///     version u8 = 1, release as u16 length and bytes, uptime, connections, free and total disk as
///     i64, then to the end the samples, each six i64 in the order of their properties
struct NodeActivity: Sendable, Equatable {
    /// What happened in one interval.
    struct Sample: Sendable, Equatable {
        /// Its end in milliseconds since 1970: a multiple of the interval, so that nodes agree.
        var time: Int64
        var bytesIn: Int64
        var bytesOut: Int64
        var recordsIn: Int64
        /// Of produces, in microseconds; -1 without any.
        var median: Int64
        var p99: Int64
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

    init() {}

    func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 64 + 48 * samples.count)
        writer.write(UInt8(1))
        writer.write(shortText: release)
        for number in [uptimeMilliseconds, connections, freeBytes, totalBytes]
            + samples.flatMap({
                [$0.time, $0.bytesIn, $0.bytesOut, $0.recordsIn, $0.median, $0.p99]
            })
        {
            writer.write(number)
        }
        return writer.finishContiguous()
    }

    init(decoding slice: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(slice)
        let version: UInt8 = try reader.read()
        guard version == 1 else { throw .unsupportedVersion(Int16(version)) }
        release = try reader.readShortText()
        (uptimeMilliseconds, connections) = (try reader.read(), try reader.read())
        (freeBytes, totalBytes) = (try reader.read(), try reader.read())
        while reader.remaining > 0 {
            guard samples.count < Self.maxSamples else { throw .trailingBytes(reader.remaining) }
            samples.append(
                Sample(
                    time: try reader.read(),
                    bytesIn: try reader.read(),
                    bytesOut: try reader.read(),
                    recordsIn: try reader.read(),
                    median: try reader.read(),
                    p99: try reader.read()
                )
            )
        }
    }
}
