import Authentication
import Bytes
import Configuration
import HTTP
import KafkaClient
import Platform
import Security
import TLS

/// What the command uses at the brokers besides a password, for their admin ports and registries.
struct BrokerCredentials {
    enum Login {
        case token(any TokenSource)
        case tickets(any TicketSource)
    }

    var login: Login?
    /// The client's certificate and key.
    var identity: MemoryFile?
    /// The trust store of a client.properties.
    var authorities: MemoryFile?
    /// The names under which a port on loopback may have its keys and certificate; the likeliest first.
    var brokerHosts: [String] = []

    var hasLogin: Bool { login != nil || identity != nil }
    /// For a port that may not be the cluster's: unlike a token, a certificate cannot be passed on.
    var withOnlyCertificate: Self {
        Self(identity: identity, authorities: authorities, brokerHosts: brokerHosts)
    }

    func names(of url: HTTPURL) -> [String] {
        ((url.isLoopback ? brokerHosts : []) + [url.host]).distinct
    }

    /// The value of the Authorization header for one request; a ticket cannot be sent twice.
    func authorization(for url: HTTPURL) async throws(CommandError) -> String? {
        switch login {
        case nil: return nil
        case .token(let source)?:
            let token: String
            do {
                token = try await source.token().value.text
            } catch {
                throw CommandError("there is no token: \(error)")
            }
            guard token.isHeaderValue else {
                throw CommandError("the SASL token is not one line of printable ASCII")
            }
            return "Bearer \(token)"
        case .tickets(let source)?:
            var failure = ""
            for host in names(of: url) {
                do {
                    return "Negotiate " + Base64.standard.encode(try await source.token(for: host))
                } catch {
                    failure = error.description
                }
            }
            throw CommandError("there is no ticket for \(url.host): \(failure)")
        }
    }
}

extension BrokerCredentials {
    /// Ignores invalid settings, which the connection to the brokers reports if there is one.
    init(_ options: ConnectionOptions) {
        let hosts = ((try? options.brokers()) ?? []).compactMap { HTTPURL("http://\($0)")?.host }
        let machine = ServerConfiguration.machineName().lowercased().prefix { $0 != "." }
        brokerHosts = hosts.filter { $0.prefix { $0 != "." } == machine } + hosts
        switch try? options.login() {
        case .oauthBearer(let source)?: login = .token(source)
        case .gssapi(let source)?: login = .tickets(source)
        case .plain?, .scram?, nil: break
        }
        let usesTLS = (try? options.usesTLS()) == true
        guard usesTLS || options[.commandConfig] != nil, let tls = try? options.tls() else {
            return
        }
        if usesTLS { identity = try? tls.identityFile() }
        if options[.commandConfig] != nil { authorities = try? tls.authorityFile() }
    }
}
