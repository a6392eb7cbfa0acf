import Authentication
import Configuration
import Cryptography
import KafkaClient
import KafkaTLS
import Kerberos
import Links
import Platform
import Security
import Synchronization
import TLS

/// The files of `link.credentials.dir`, each with the properties of a Kafka client.
final class LinkCredentialFiles: LinkCredentials {
    private let directory: String
    /// The environment provides AWS's credentials.
    private let environment: [String: String]
    private let platform: RealPlatform
    private let worker: Worker
    /// A KDC that does not respond blocks a worker, and must hold up only its own links.
    ///
    /// Links with one identity share their tickets, and so their worker.
    private let kerberosWorkers = Mutex<[[String?]: Worker]>([:])
    private let nonces: SecureRandom
    /// The token sources by path: all connections share a file's token while the file is unchanged.
    private let tokens = Mutex<[String: (properties: TokenProperties, source: any TokenSource)]>([:]
    )

    init(directory: String, environment: [String: String], on platform: RealPlatform) {
        self.directory = directory
        self.environment = environment
        self.platform = platform
        worker = platform.makeWorker(name: "link-credentials")
        nonces = SecureRandom(platform)
    }

    func login(named name: String) async throws(LinkError) -> SourceLogin {
        let result = await worker.run { [self] () -> Result<SourceLogin, LinkError> in
            do {
                return .success(try read(directory + "/" + name))
            } catch {
                return .failure(
                    LinkError("the credentials file '\(name)' cannot be used: \(error)")
                )
            }
        }
        return try result.get()
    }

    /// Reads a file without the environment, whose JAAS file is the node's own and not the link's.
    private func read(_ path: String) throws -> SourceLogin {
        let file = try ClientProperties(path: path, environment: [:])
        let addresses = (file.values[.brokers] ?? "").split(separator: ",")
            .compactMap { SocketAddress(String($0)) }
        guard !addresses.isEmpty else {
            throw LinkError("it must list the addresses that it is for in bootstrap.servers")
        }
        var tls: BrokerTLS?
        if file.values[.tls] != nil {
            var settings = ClientTLS.Settings()
            (settings.stores, settings.cipherSuites) = (file.stores, file.cipherSuites)
            settings.verifiesHost = file.verifiesHost
            tls = BrokerTLS(
                tls: try ClientTLS(settings, fileSystem: platform.files, worker: worker)
            )
        }
        let sasl =
            try file.tokens.map { try login(with: $0, of: path) } ?? login(in: file)
        return SourceLogin(allowedAddresses: addresses, tls: tls, sasl: sasl)
    }

    private func login(with properties: TokenProperties, of path: String) throws -> SaslLogin {
        if let known = tokens.withLock({ $0[path] }), known.properties == properties {
            return .oauthBearer(known.source)
        }
        guard
            let source = try properties.source(
                environment: environment,
                worker: worker,
                on: platform
            )
        else { throw LinkError("OAUTHBEARER needs sasl.oauthbearer.token.endpoint.url") }
        tokens.withLock { $0[path] = (properties, source) }
        return .oauthBearer(source)
    }

    private func login(in file: ClientProperties) throws -> SaslLogin? {
        guard let name = file.values[.saslMechanism] else { return nil }
        guard let mechanism = SaslMechanism(rawValue: name) else {
            throw LinkError(
                "sasl.mechanism must be PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, GSSAPI, OAUTHBEARER or AWS_MSK_IAM"
            )
        }
        if mechanism == .gssapi {
            if let error = file.mechanismError { throw LinkError(error) }
            let identity = KerberosIdentity { file.values[$0] }
            return .gssapi(try KerberosInitiator(identity, worker: kerberosWorker(of: identity)))
        }
        let token = file.values[.saslDelegationToken]
        guard let user = token ?? file.values[.saslUser], let text = file.values[.saslPassword]
        else {
            throw LinkError("it needs a username and a password in sasl.jaas.config")
        }
        return .password(
            text,
            of: user,
            isToken: token != nil,
            mechanism: mechanism,
            nonces: nonces
        )
    }

    private func kerberosWorker(of identity: KerberosIdentity) -> Worker {
        let key = [identity.principal, identity.keytab, identity.ticketCache]
        return kerberosWorkers.withLock { workers in
            let worker = workers[key] ?? platform.makeWorker(name: "link-kerberos")
            workers[key] = worker
            return worker
        }
    }
}
