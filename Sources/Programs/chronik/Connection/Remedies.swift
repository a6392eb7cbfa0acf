import KafkaClient
import KafkaMessages
import KafkaProtocol
import Security

extension ClientError: CommandErrorConvertible {
    /// The error for a cluster that has already responded, so its addresses are the advertised
    /// ones.
    var commandError: CommandError { failure(remedy) }

    /// The error before the first response, when a wrong address or protocol is likelier than a
    /// failed broker.
    func atFirstContact(with settings: ClientSettings) -> CommandError {
        switch self {
        case .unreachable:
            failure(
                "name a running broker with --brokers, CHRONIK_BROKERS or a profile; "
                    + "`chronik dev` starts one"
            )
        case .disconnected(_, .apiVersions) where settings.tls == nil:
            failure("add --tls if the listener uses TLS; otherwise check that it is a Kafka port")
        case .disconnected(_, .apiVersions):
            failure("add --tls-cert and --tls-key if the listener asks for a client certificate")
        case .disconnected where settings.sasl == nil:
            failure("if the listener uses SASL, add --sasl-user and set CHRONIK_SASL_PASSWORD")
        case .timedOut, .malformedResponse:
            failure("check that --brokers names the Kafka port, and that the node is ready")
        case .authentication where settings.sasl?.mechanism == .gssapi:
            failure("if the broker has refused the ticket, its audit log has the cause")
        default: commandError
        }
    }

    private func failure(_ remedy: String?) -> CommandError {
        let exitCode: CommandError.ExitCode =
            switch self {
            case .unreachable, .disconnected, .timedOut, .wrongProtocol, .tls: .unavailable
            case .authentication: .denied
            default: code?.isDenial == true ? .denied : .failure
            }
        return CommandError(description, remedy: remedy, exitCode: exitCode)
    }

    private var remedy: String? {
        switch self {
        case .unreachable:
            "the cluster advertises this address; start that broker, or give it an "
                + "advertised.listeners that this machine can reach"
        case .disconnected, .timedOut: "see the broker's log, and `chronik cluster health`"
        case .wrongProtocol(_, .tls): "add --tls"
        case .wrongProtocol(_, .http): "name the Kafka port with --brokers, not the admin port"
        case .tls:
            "check that the listener uses TLS, that --tls-ca holds its authority, that its "
                + "certificate names this host, and whether it needs --tls-cert"
        case .authentication:
            "check --sasl-mechanism, --sasl-user and the password or token against the listener; "
                + "spaces around a password count"
        case .errorCode: code?.remedy
        case .otherCluster, .unsupported, .malformedResponse: nil
        }
    }
}

extension ErrorCode {
    var isDenial: Bool {
        switch self {
        case .topicAuthorizationFailed, .groupAuthorizationFailed, .clusterAuthorizationFailed,
            .transactionalIdAuthorizationFailed, .delegationTokenAuthorizationFailed,
            .saslAuthenticationFailed:
            true
        default: false
        }
    }

    /// What an operator can do about the error, if its name does not make that clear.
    var remedy: String? {
        switch self {
        case _ where isDenial: "log in as a user whose ACLs allow it; see `chronik acl list`"
        case .unknownTopicOrPartition:
            "see `chronik topic list`, or create it with `chronik topic create`"
        case .invalidTopicException: "use 1 to 249 letters, digits, dots, underscores and hyphens"
        case .messageTooLarge, .recordListTooLarge:
            "raise the topic's max.message.bytes, or send smaller records"
        case .leaderNotAvailable, .notLeaderOrFollower, .notEnoughReplicas,
            .notEnoughReplicasAfterAppend, .coordinatorNotAvailable, .notController,
            .brokerNotAvailable, .requestTimedOut, .kafkaStorageError:
            "see `chronik cluster health`; --retry-timeout sets how long to wait"
        case .inconsistentClusterId:
            "give --brokers and --admin of one cluster, and check its advertised.listeners"
        case .topicAlreadyExists: "choose another name, or add --if-not-exists"
        case .unknownTopicId: "the topic was deleted meanwhile; see `chronik topic list`"
        case .invalidReplicationFactor: "give --replicas no more than there are brokers"
        case .invalidConfig: "`chronik config get` lists the keys and their values"
        case .groupIdNotFound: "see `chronik group list`"
        case .nonEmptyGroup:
            "stop the group's consumers first; `chronik group describe` lists them"
        case .unknownMemberId:
            "stop the group's consumers first; `chronik group describe` lists them;"
                + " just after an undo, also wait for their session timeout"
        case .groupSubscribedToTopic:
            "stop the consumers that subscribe to the topic; `chronik group describe` lists the members"
        case .transactionalIdNotFound: "see `chronik txn list`"
        case .delegationTokenAuthDisabled: "give all nodes the same delegation.token.secret.key"
        case .delegationTokenRequestNotAllowed: "log in, and not with a delegation token"
        case .delegationTokenOwnerMismatch: "log in as the token's owner or one of its renewers"
        case .securityDisabled:
            "start every node with authorization.enable=true, or Kafka with authorizer.class.name"
        default: nil
        }
    }
}
