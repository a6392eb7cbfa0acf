import Bytes
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults

/// The client that sends a request to the coordinator.
package struct GroupClient: Sendable {
    package let clientID: String
    package let host: String
    package let version: Int16
    /// `nil` where ACLs are not enforced.
    package let topics: (any TopicVisibility)?

    package init(
        clientID: String,
        host: String,
        version: Int16,
        topics: (any TopicVisibility)? = nil
    ) {
        self.clientID = clientID
        self.host = host
        self.version = version
        self.topics = topics
    }
}

/// A JoinGroup request that is being handled.
struct Joining {
    let request: JoinGroupRequest
    let client: GroupClient
    let token: ReplyToken
    let now: Uptime
    let protocols: [(name: String, metadata: ByteSlice)]

    init(_ request: JoinGroupRequest, _ client: GroupClient, token: ReplyToken, now: Uptime) {
        self.request = request
        self.client = client
        self.token = token
        self.now = now
        protocols = request.protocols.map { ($0.name, $0.metadata) }
    }

    /// Why no group of any kind could accept the request.
    func refusal(by settings: GroupSettings) -> ErrorCode? {
        guard GroupRecords.isValid(groupID: request.groupId) else { return .invalidGroupId }
        guard isOfSaneSize && hasStorableNames else { return .invalidRequest }
        let session = Milliseconds(request.sessionTimeoutMs)
        let isAllowed =
            session >= settings.options.minSessionTimeout
            && session <= settings.options.maxSessionTimeout
        return isAllowed ? nil : .invalidSessionTimeout
    }

    /// Version 0 knew only the session timeout.
    var rebalanceTimeout: Milliseconds {
        request.rebalanceTimeoutMs < 0
            ? Milliseconds(request.sessionTimeoutMs) : Milliseconds(request.rebalanceTimeoutMs)
    }

    /// Clients list only a few protocols, and each is compared with those of all members.
    private static let maxProtocols = 100
    private static let maxMetadataBytes = 1 << 20

    var byteCount: Int {
        let names = client.clientID.utf8.count + (request.groupInstanceId?.utf8.count ?? 0)
        return names + ClassicMember.byteCount(of: protocols)
    }

    private var isOfSaneSize: Bool {
        protocols.count <= Self.maxProtocols
            && protocols.reduce(0) { $0 + $1.metadata.count } <= Self.maxMetadataBytes
    }

    private var hasStorableNames: Bool {
        let limit = GroupRecords.maxNameBytes
        return client.clientID.wireByteCount <= limit && request.protocolType.wireByteCount <= limit
            && request.groupInstanceId?.wireByteCount ?? 0 <= limit
            && protocols.allSatisfy { $0.name.wireByteCount <= limit }
    }

    /// Copies of the protocols, which do not retain the request's buffer.
    var ownProtocols: [(name: String, metadata: ByteSlice)] {
        protocols.map { ($0.name, $0.metadata.copied()) }
    }

    func member(_ id: String) -> ClassicMember {
        ClassicMember(
            id: id,
            instanceID: request.groupInstanceId,
            clientID: client.clientID,
            clientHost: client.host,
            sessionTimeout: Milliseconds(request.sessionTimeoutMs),
            rebalanceTimeout: rebalanceTimeout,
            protocols: ownProtocols,
            awaitingJoin: token,
            sessionDeadline: now + Milliseconds(request.sessionTimeoutMs)
        )
    }
}
