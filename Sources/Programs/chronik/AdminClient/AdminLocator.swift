import Configuration
import HTTP
import KafkaClient
import Platform

/// Finds an admin port that responds and belongs to the command's cluster.
///
/// It takes the port of `--admin`, or else of a given broker, or else of another broker of their
/// cluster.
final class AdminLocator {
    enum Purpose { case reading, changing }

    /// The admin port does not, or may not, belong to the brokers' cluster.
    struct Mismatch: CommandErrorConvertible {
        let message: String

        var commandError: CommandError {
            CommandError(
                message,
                remedy: "give --brokers and --admin of one cluster, or only one of them"
            )
        }
    }

    /// The endpoint that was found last.
    private(set) var current: PortConnection?
    private let given: PortConnection?
    private let credentials: BrokerCredentials
    private let brokers: [SocketAddress]
    private let avoided: [Int32]
    private let options: ConnectionOptions
    private let context: CommandContext
    private let transport: AdminTransport

    private var target: TargetCluster { context.target }

    init(
        _ options: ConnectionOptions,
        _ context: CommandContext,
        avoiding: [Int32],
        probeMilliseconds: Milliseconds
    ) throws {
        self.options = options
        self.context = context
        avoided = avoiding
        let credentials = BrokerCredentials(options)
        self.credentials = credentials
        given = try options[.admin].map {
            PortConnection(try AdminEndpoint($0, options), credentials, output: context.output)
        }
        brokers = try options.brokers()
        transport = try AdminTransport(
            timeoutMilliseconds: probeMilliseconds,
            options
        )
    }

    /// One admin URL per host, from `--admin` and the brokers that have responded.
    var knownURLs: [HTTPURL] {
        let found = addresses(of: brokers + target.advertised).compactMap {
            try? AdminEndpoint($0, options).url
        }
        var hosts: Set<String> = []
        return ([given ?? current].compactMap { $0?.url } + found).filter {
            hosts.insert($0.isLoopback ? "" : $0.host).inserted
        }
    }

    /// Checks the port anew each time: a plan may have waited long for its confirmation.
    func locate(for purpose: Purpose) async throws -> PortConnection {
        if let current, (try? await probe(current, for: purpose)) != nil { return current }
        let found: PortConnection
        if let given {
            if options[.brokers] != nil && target.adminPorts.isEmpty {
                _ = try await survey(brokers)
            }
            _ = try await probe(given, for: purpose)
            found = given
        } else {
            found = try await discover(for: purpose)
        }
        current = found
        return found
    }

    private func discover(for purpose: Purpose) async throws -> PortConnection {
        let brokerFailure = try await survey(brokers)
        var failure: (any Error)? = target.adminPorts.isEmpty ? brokerFailure : nil
        var lastResort: PortConnection?
        let others = target.advertised.filter { !brokers.contains($0) }
        for group in [brokers, others] {
            if group == others { _ = try await survey(others) }
            for address in addresses(of: group) {
                do {
                    let endpoint = try connection(to: address, among: group)
                    let node = try await probe(endpoint, for: purpose)
                    guard avoided.contains(node) else { return endpoint }
                    lastResort = endpoint
                } catch {
                    if CommandError(error).exitCode == .denied { throw error }
                    // A node's refusal explains more than a closed port, so it is preferred.
                    if failure == nil || error is AdminClient.Refusal { failure = error }
                }
            }
        }
        if let lastResort { return lastResort }
        if let failure, !(failure is AdminClient.Refusal), !target.adminPorts.isEmpty,
            !target.isChronik
        {
            throw CommandError(
                "this command needs Chronik's admin port, and the brokers name none "
                    + "(\(CommandError(failure).message ?? ""))",
                remedy: "Kafka has no such port; for Chronik before 0.3.0, give --admin",
                exitCode: CommandError(failure).exitCode
            )
        }
        throw failure
            ?? CommandError(
                "no broker that responds has an admin port",
                remedy: "set admin.addr on the nodes",
                exitCode: .unavailable
            )
    }

    /// A token or a ticket does not go to this machine's loopback, unless a broker is there too.
    private func connection(
        to address: String,
        among brokers: [SocketAddress]
    ) throws -> PortConnection {
        let isTheirs = addresses(of: brokers, sendsLogin: true).contains(address)
        return PortConnection(
            try AdminEndpoint(address, options),
            isTheirs ? credentials : credentials.withOnlyCertificate,
            reasonForNoLogin: isTheirs || credentials.login == nil
                ? nil : "this machine may not be the node; if it is, add --admin \(address)",
            output: context.output
        )
    }

    /// The admin addresses to try.
    ///
    /// While no broker responds, the default port is tried: a node may be starting, or need a
    /// login.
    private func addresses(of brokers: [SocketAddress], sendsLogin: Bool = false) -> [String] {
        let keys: [ConnectionKey] = [.adminToken, .adminTokenFile, .saslUser]
        let sendsCredentials = sendsLogin || keys.contains { options[$0] != nil }
        let unresponsive: TargetCluster.AdminPort = target.adminPorts.isEmpty ? .unknown : .disabled
        let all: [String] = brokers.flatMap {
            AdminEndpoint.addresses(
                of: target.adminPorts[$0] ?? unresponsive,
                at: $0,
                sendsCredentials: sendsCredentials
            )
        }
        return all.distinct
    }

    /// Returns the first failure, if a broker could not be asked.
    private func survey(_ brokers: [SocketAddress]) async throws -> CommandError? {
        let settings: ClientSettings
        do {
            settings = try options.clientSettings()
        } catch {
            return error
        }
        let failures = try await target.survey(brokers, settings, on: context.loop)
        return failures.first?.atFirstContact(with: settings)
    }

    /// The id of the port's node, if that node belongs to the command's cluster.
    private func probe(_ endpoint: PortConnection, for purpose: Purpose) async throws -> Int32 {
        let members = try await transport.send(.get, "admin/cluster/members", to: endpoint)
        let source = "the admin port \(endpoint.url.authority)"
        if options[.brokers] != nil, target.adminPorts.isEmpty,
            try !listsGivenBroker(members, from: endpoint.url)
        {
            let doubt =
                "\(source) may belong to another cluster: it lists none of the given brokers, "
                + "and none of them could be asked"
            guard given != nil, purpose == .reading else { throw Mismatch(message: doubt) }
            context.output.warn(doubt)
        }
        if let conflict = target.conflict(
            with: try ClusterFingerprint(members: members),
            of: source
        ) {
            throw Mismatch(message: conflict)
        }
        return try members.id("node_id")
    }

    /// Whether the members include a given broker; on the admin port's own host, which has many
    /// names, a matching port is enough.
    private func listsGivenBroker(_ members: AdminDocument, from url: HTTPURL) throws -> Bool {
        let listed = try members.list("members").flatMap(\.kafkaAddresses).compactMap {
            SocketAddress($0)
        }
        return brokers.contains { broker in
            let place = HTTPURL("http://\(broker)")
            let isSameHost =
                place?.host == url.host || (url.isLoopback && place?.isLoopback == true)
            return listed.contains { $0 == broker || (isSameHost && $0.port == broker.port) }
        }
    }
}
