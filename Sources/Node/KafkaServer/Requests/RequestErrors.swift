import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import Synchronization

/// Counts the errors that Kafka clients get, by API and code.
///
/// As in Kafka, each partition or other item of a response counts. A response without errors never
/// gets here.
package final class RequestErrors: Sendable {
    /// Holds numbers, because a node of a later release may report an API or a code that is new.
    package struct Kind: Hashable, Comparable, Sendable, BinaryCodable {
        let api: Int16
        let code: Int16

        package static let layout = Layout(Self.init(api:code:), \.api, \.code)

        package static func < (a: Self, b: Self) -> Bool { (a.api, a.code) < (b.api, b.code) }

        package var apiName: String { APIKey(rawValue: api).map { "\($0)" } ?? "\(api)" }
        package var errorName: String { ErrorCode(rawValue: code)?.name ?? "\(code)" }

        package var errorClass: ErrorClass {
            guard let api = APIKey(rawValue: api), let code = ErrorCode(rawValue: code) else {
                return .refused
            }
            return ErrorClass(code, in: api)
        }
    }

    private let counts = Mutex<[Kind: Int64]>([:])

    init(in registry: MetricsRegistry) {
        registry.collected(
            "chronik_request_errors_total",
            "Errors in responses, one per partition or other item; routine, refused or failed.",
            kind: .counter,
            labels: ["api", "error", "class"]
        ) { [self] in
            totals.sorted { $0.key < $1.key }.map { kind, count in
                .init([kind.apiName, kind.errorName, kind.errorClass.rawValue], Double(count))
            }
        }
    }

    package var totals: [Kind: Int64] { counts.withLock { $0 } }

    /// Ignores unknown API keys, with which a client could add series.
    func count(_ codes: [Int16], api: Int16) {
        guard APIKey(rawValue: api) != nil else { return }
        var own: [Kind: Int64] = [:]
        for code in codes { own[Kind(api: api, code: code), default: 0] += 1 }
        counts.withLock { [own] in $0.merge(own, uniquingKeysWith: +) }
    }
}

/// The errors of one response, until they are counted.
package struct ResponseErrors {
    let codes: [Int16]
    /// Empty unless the request is a produce.
    let topics: [ProduceResponse.TopicProduceResponse]

    package init(_ codes: [Int16], in response: (any KafkaMessage)? = nil) {
        self.codes = codes
        topics = (response as? ProduceResponse)?.responses ?? []
    }
}
