import Bytes
import KafkaProtocol
import KafkaWire
import NodeClient
import NodeCore
import Platform

/// Names one delivery of a job, so that any node can pass its outcome on to the lock's leader.
///
/// It is no secret: only the user who has received the job can use it.
struct Receipt: Hashable, Sendable, BinaryCodable {
    let leader: NodeID
    /// The member id of the share session that holds the lock.
    let member: KafkaUUID
    let partition: Int32
    let offset: Int64

    static let layout = Layout(Self.init, \.leader, \.member, \.partition, \.offset).version(1)

    var text: String { Base64.url.encode(encoded().array) }

    static func parse(_ json: RequestJSON) throws(ProxyError) -> Receipt {
        let text = try json.utf8()
        guard text.count <= 64, let bytes = Base64.url.decode(text.array),
            let receipt = try? Receipt(decoding: ByteSlice(bytes)), receipt.leader >= 0
        else {
            throw json.invalid("the unchanged receipt of a received job")
        }
        return receipt
    }
}

/// What a worker says about its jobs.
enum JobOutcome: String, CaseIterable, Sendable {
    case accept, release, reject, renew

    /// The acknowledge type of Kafka's protocol.
    var type: Int8 {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .httpReleaseAccepts, self == .release { return 1 }
        #endif
        return switch self {
        case .accept: 1
        case .release: 2
        case .reject: 3
        case .renew: 4
        }
    }
}

/// The body of a request for jobs.
struct JobRequest: Sendable {
    static let maxJobs = 500

    let topic: String
    let format: RecordFormat
    let maxRecords: Int64
    var wait: Nanoseconds

    init(_ body: RequestJSON) throws {
        try body.allow(["topic", "format", "max_records", "timeout"])
        topic = try body.required("topic").text().asWireString
        format = try body["format"]?.choice() ?? .binary
        maxRecords = min(
            try body["max_records"]?.integer(in: 1...Int64(Int32.max)) ?? 1,
            Int64(Self.maxJobs)
        )
        wait = ProxyCall.wait(Milliseconds(try body["timeout"]?.integer() ?? 0))
    }

    var json: JSONValue {
        .object([
            "topic": .string(topic), "format": .string(format.rawValue),
            "max_records": .integer(maxRecords),
            "timeout": .integer(wait.inMilliseconds.rawValue),
        ])
    }
}
