import Admin
import KafkaClient
import KafkaProtocol
import KafkaWire
import Platform
import SchemaRegistry

/// A refusal or a failure, in the form of Confluent's proxy.
struct ProxyError: Error, Equatable {
    /// The HTTP status, or the status and two digits that distinguish its causes.
    enum Code: Int {
        case badRequest = 400, noRoute = 404, badMethod = 405, tooLarge = 413
        case unsupportedType = 415, overQuota = 429
        case forbidden = 40301
        case noTopic = 40401, noPartition, noConsumer
        case otherFormat = 40601
        case consumerExists = 40902, illegalState, lockEnded
        case offsetOutOfRange = 41601
        case noKeySchema = 42201, noValueSchema, notInSchema, badConsumerSetting, badSchema, badBody
        case failed = 50002
        case unavailable = 503
    }

    let code: Code
    let message: String

    init(_ code: Code, _ message: String) { (self.code, self.message) = (code, message) }

    static let noMemory = ProxyError(
        .unavailable,
        "the HTTP port's memory is full; retry, or raise memory.bytes"
    )

    var status: Int { code.rawValue < 1_000 ? code.rawValue : code.rawValue / 100 }

    /// Whether the same request may succeed later.
    var isTransient: Bool { code == .unavailable || code == .overQuota }

    var members: [(name: String, value: JSONValue)] {
        [("error_code", .integer(code.rawValue)), ("message", .string(message))]
    }

    /// `details` say what has become of each record or job of the request.
    func response(with details: [(name: String, value: JSONValue)] = []) -> AdminResponse {
        let response = AdminResponse.v2(.object(members + details), status: status)
        return isTransient ? response.adding("Retry-After", "1") : response
    }

    /// For the errors of the client inside the node and of the registry.
    init(_ error: any Error) {
        switch error {
        case let error as ProxyError: self = error
        case let error as RegistryError:
            let code: Code =
                error.status == 403 ? .forbidden : error.status >= 500 ? .unavailable : .badSchema
            self.init(code, "the schema registry says: \(error.message)")
        case ClientError.authentication(let node, _):
            self.init(.forbidden, "a Kafka listener of \(node.host) demands a login; log in")
        case ClientError.errorCode(ErrorCode.groupIdNotFound.rawValue, let subject, let reason?):
            self.init(.illegalState, "\(subject): \(reason)".wireText)
        case let error as ClientError:
            let code = error.code.map(Self.code) ?? (error.isRetriable ? .unavailable : .failed)
            self.init(code, "\(error)".wireText + (Self.remedies[code].map { "; \($0)" } ?? ""))
        default: self.init(.failed, "\(error)")
        }
    }

    private static let remedies: [Code: String] = [
        .forbidden: "ask for the ACL", .unavailable: "retry", .overQuota: "retry later",
        .tooLarge: "send smaller records, or raise the topic's max.message.bytes",
    ]

    private static func code(of error: ErrorCode) -> Code {
        switch error {
        case .topicAuthorizationFailed, .groupAuthorizationFailed, .clusterAuthorizationFailed:
            .forbidden
        case .messageTooLarge, .recordListTooLarge: .tooLarge
        case .throttlingQuotaExceeded: .overQuota
        case .invalidRecord, .invalidTimestamp, .invalidRequest, .invalidGroupId, .corruptMessage,
            .invalidTopicException, .offsetMetadataTooLarge:
            .badBody
        case .unknownMemberId, .staleMemberEpoch, .fencedMemberEpoch, .illegalGeneration,
            .rebalanceInProgress, .groupIdNotFound, .groupMaxSizeReached, .policyViolation,
            .inconsistentGroupProtocol:
            .illegalState
        case .brokerNotAvailable, .shareSessionLimitReached: .unavailable
        default: error.isRetriable ? .unavailable : .failed
        }
    }
}

extension AdminResponse {
    static let noContent = AdminResponse(
        status: 204,
        contentType: ProxyRoutes.contentType,
        body: ""
    )

    static func v2(_ value: JSONValue, status: Int = 200) -> AdminResponse {
        AdminResponse(status: status, contentType: ProxyRoutes.contentType, body: value.text)
    }
}
