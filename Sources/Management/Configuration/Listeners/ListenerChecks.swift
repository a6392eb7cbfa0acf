import Platform
import Security

/// Finds the errors and warnings in the listeners of a configuration.
struct ListenerChecks {
    private static let securityWords = ["ssl", "tls", "sasl", "secur", "auth", "user"]

    let configuration: ServerConfiguration
    let kafka: KafkaListeners

    private var options: ListenerOptions { configuration.listenerOptions }
    private var names: [String] { options.addresses.map(\.effectiveName) }

    var errors: [String] {
        var found = advertisedErrors
        if !unmapped.isEmpty, asksForSecurity {
            found += unmapped.map {
                "the protocol of listener \($0) is unknown; add it to "
                    + "listener.security.protocol.map, as \($0):SASL_SSL or \($0):PLAINTEXT"
            }
        }
        for (index, item) in options.addresses.enumerated() where item.address.port != 0 {
            guard
                let other = options.addresses[..<index].first(where: { $0.address == item.address })
            else { continue }
            found.append(
                "listeners \(other.effectiveName) and \(item.effectiveName) are both at "
                    + "\(item.address); expected two ports"
            )
        }
        // A misspelled name would leave the listener without the value that was meant for it.
        for override in configuration.listenerOverrides
        where !(names + kafka.controllers).contains(override.listener) && !isLeftOver(override) {
            found.append(
                "\(override.key) is for the listener \(override.listener), and the listeners are "
                    + names.joined(separator: ", ")
            )
        }
        if options.maxConnectionsPerAddress == 0, options.addressLimits == nil {
            found.append(
                "max.connections.per.ip is 0, so no client could connect; list the allowed addresses in "
                    + "max.connections.per.ip.overrides"
            )
        }
        return found
    }

    var warnings: [String] {
        var found: [String] = []
        if !unmapped.isEmpty {
            found.append(
                "listener.security.protocol.map is not set, so these listeners use PLAINTEXT: "
                    + unmapped.joined(separator: ", ")
            )
        }
        for override in configuration.listenerOverrides
        where kafka.controllers.contains(override.listener)
            && override.listener != configuration.cluster.tlsListener
            && override.listener != configuration.cluster.secret.passwordListener
        {
            found.append("\(override.key) is ignored; nodes talk on raft.addr")
        }
        for override in configuration.listenerOverrides where isLeftOver(override) {
            found.append("\(override.key) is ignored; there is no such listener")
        }
        for item in options.addresses
        where ServerConfiguration.isWildcard(item.address.host)
            && options.givenAdvertised(for: item.effectiveName) == nil
        {
            let address = options.advertised(for: item)
            found.append(
                names.count == 1
                    ? "the advertised address is \(address), the machine's own name; set "
                        + "advertised.addr if clients cannot resolve it"
                    : "listener \(item.effectiveName) advertises \(address), the "
                        + "machine's own name; set advertised.listeners if clients cannot resolve it"
            )
        }
        return found
    }

    private var advertisedErrors: [String] {
        var found: [String] = []
        for item in options.advertised ?? [] {
            if !names.contains(options.listenerName(of: item)) {
                let given = item.name.map { "names \($0)" } ?? "names no listener"
                found.append(
                    "advertised.listeners \(given), and the listeners are "
                        + "\(names.joined(separator: ", ")); expected NAME://HOST:PORT with those names"
                )
            }
            if ServerConfiguration.isWildcard(item.address.host) {
                found.append(
                    "advertised.addr is \(item.address.host), which no client can connect to; "
                        + "expected a name or address that clients reach this machine by"
                )
            }
        }
        return found
    }

    /// Whether the key's listener is gone rather than misspelled.
    ///
    /// It is if the map of protocols still names it, or if no listener here could use the key.
    private func isLeftOver(_ override: ListenerOverride) -> Bool {
        guard !(names + kafka.controllers).contains(override.listener) else { return false }
        if options.protocols?.contains(where: { $0.name == override.listener }) == true {
            return true
        }
        let base = override.base
        if base.key == "plain.sasl.jaas.config" { return !isOffered(.plain) }
        if base.key.contains("gssapi") || base.key.contains("kerberos") {
            return !isOffered(.gssapi)
        }
        if base.key.contains("oauthbearer") { return !isOffered(.oauthBearer) }
        return (base.isSecret || base.key == "ssl.cipher.suites")
            && names.allSatisfy { options.securityProtocol(of: $0) ?? .plaintext == .plaintext }
    }

    private func isOffered(_ mechanism: SaslMechanism) -> Bool {
        configuration.listeners.contains {
            $0.securityProtocol.usesSASL && $0.sasl.mechanisms.contains(mechanism)
        }
    }

    private var unmapped: [String] { names.filter { options.securityProtocol(of: $0) == nil } }

    /// Whether anything asks for security; if not, a listener without a protocol is plaintext, as
    /// in Docker's usual setup.
    private var asksForSecurity: Bool {
        guard !kafka.hasSecurityKeys else { return true }
        return (names + configuration.changedKeys).contains { text in
            Self.securityWords.contains { text.lowercased().contains($0) }
        }
    }
}
