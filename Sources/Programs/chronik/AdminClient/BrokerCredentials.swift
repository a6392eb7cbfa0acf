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
        /// A port on loopback may have the keys of `brokerHost`.
        case tickets(any TicketSource, brokerHost: String?)
    }

    var login: Login?
    /// The client's certificate and key.
    var identity: MemoryFile?
    /// The trust store of a client.properties.
    var authorities: MemoryFile?

    var hasLogin: Bool { login != nil || identity != nil }
    var withoutLogin: Self { Self(authorities: authorities) }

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
        case .tickets(let source, let brokerHost)?:
            var failure = ""
            for host in [url.isLoopback ? brokerHost : nil, url.host].compactMap(\.self).distinct {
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
        switch try? options.login() {
        case .oauthBearer(let source)?: login = .token(source)
        case .gssapi(let source)?:
            login = .tickets(source, brokerHost: (try? options.brokers())?.first?.host)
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
