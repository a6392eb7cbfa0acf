import Platform
import Security
import ServerDefaults

/// The password with which Kafka's controllers or brokers log in to each other.
///
/// It replaces `raft.secret.file`. Kafka admits every user of such a listener and leaves the rest
/// to ACLs. The Raft port has no ACLs, so only this one password admits a node, and it is not used
/// if it would give somebody more access than the client listeners do.
struct NodePassword {
    /// The credentials of a node on one of Kafka's listeners.
    struct Login {
        let listener: String
        let user: String
        let password: KeyPassword
        /// The other users that the listener's JAAS configuration admits.
        var otherUsers: [String] = []
        /// The Kafka keys that the login was read from; they are not reported as ignored.
        var usedKeys: [String] = []
    }

    enum Verdict {
        case used(Login)
        /// The password cannot be used, for this reason.
        case refused(String)
    }

    private static let mechanisms = ["plain", "scram-sha-512", "scram-sha-256"]
    /// Words that the passwords in guides and templates consist of.
    private static let exampleWords = [
        "placeholder", "controller", "password", "changeit", "changeme", "bitnami", "secret",
        "broker", "admin", "inter", "kafka", "user",
    ]
    /// The minimum number of characters besides such words; Bitnami's chart generates ten.
    private static let leastLength = 8
    private static let advisedLength = 16

    let login: Login
    private let configuration: ServerConfiguration
    /// The users of client listeners that have the same password.
    private let holders: [String]
    /// The names that nodes log in with, which Kafka lets replicate everything.
    private let nodeUsers: [String]

    /// `logins` are those of all listeners between nodes.
    init(_ login: Login, among logins: [Login], _ configuration: ServerConfiguration) {
        self.login = login
        self.configuration = configuration
        nodeUsers = logins.map(\.user)
        let stored = ((try? configuration.firstUsers()) ?? [])
            .filter { $0.password == Array(login.password.text.utf8) }.map(\.name)
        let listed = configuration.listeners.flatMap { $0.users(with: login.password) }
        holders = Set(stored + listed).sorted()
    }

    private var subject: String { "the nodes' password for listener \(login.listener)" }

    private var clientHolders: [String] { holders.filter { !nodeUsers.contains($0) } }

    private func mayDoEverything(_ user: String) -> Bool {
        let acls = configuration.authorization
        return !acls.isEnabled || acls.superUsers.contains(Principal(user: user))
    }

    /// The number of letters and digits outside the user's name and the example words.
    private var strength: Int {
        var rest = login.password.text.lowercased()
        for word in Self.exampleWords + [login.user.lowercased()] where word.count > 2 {
            rest = rest.split(separator: word).joined(separator: "-")
        }
        return rest.count { !"-_. ".contains($0) }
    }

    /// Whether guessing the password gives other machines more access than the client listeners do.
    private var opensMoreIfGuessed: Bool {
        guard let raft = configuration.cluster.raftAddress, !raft.isLoopback else { return false }
        return !configuration.listeners.contains {
            $0.isReached(likeHost: raft.host) && $0.tls?.clientAuthentication != .required
                && $0.users(with: login.password).contains(where: mayDoEverything)
        }
    }

    /// Why the password cannot replace a secret, if it cannot.
    var objection: String? {
        let text = login.password.text
        if text.hasSuffix("-placeholder") || (text.contains("${") && text.contains("}")) {
            return
                "\(subject) is a placeholder that nothing has replaced; write the password itself"
        }
        if let user = clientHolders.first(where: { !mayDoEverything($0) }) {
            return "\(subject) is also that of the user \(user), who could pass the ACLs as a "
                + "node; give the nodes one of their own"
        }
        guard strength < Self.leastLength, opensMoreIfGuessed else { return nil }
        return "\(subject) is easy to guess; give the nodes \(Self.advisedLength) or more random "
            + "characters"
    }

    var warnings: [String] {
        var found = [
            "\(subject) stands in for raft.secret.file: it must be the same on every node, and "
                + "whoever knows it can read and write everything on raft.addr"
        ]
        if strength < Self.advisedLength {
            found.append(
                "\(subject) is short or easy to guess; give the nodes \(Self.advisedLength) or more "
                    + "random characters"
            )
        }
        if !clientHolders.isEmpty {
            found.append(
                "\(subject) is also that of \(clientHolders.joined(separator: ", ")); give the "
                    + "nodes one of their own"
            )
        }
        let clients = configuration.listeners.compactMap(\.sasl.plainUsers)
        let unmatchedUsers = login.otherUsers.filter { name in
            !clients.contains { $0.passwords[Array(name.utf8)] != nil }
        }
        if !unmatchedUsers.isEmpty {
            found.append(
                "on listener \(login.listener), \(unmatchedUsers.joined(separator: ", ")) have other "
                    + "passwords than this node, so nodes that log in as them are not admitted; give "
                    + "all nodes one password, or set raft.secret.file"
            )
        }
        return found
    }
}

extension NodePassword {
    /// Finds a node's own login where Kafka and Bitnami's image look for it.
    struct Sources {
        let configuration: ServerConfiguration
        let keys: KafkaOnlyKeys
        let providers: ConfigProviders
        /// `nil` unless the `KAFKA_*` variables are read.
        let image: BitnamiImage?

        func login(on listener: String, isController: Bool) -> Login? {
            let choice = "sasl.mechanism.\(isController ? "controller" : "inter.broker").protocol"
            let chosen = keys.value(of: choice)?.lowercased()
            let mechanisms = NodePassword.mechanisms.filter { chosen == nil || $0 == chosen }
            for mechanism in mechanisms {
                for module in modules(of: mechanism, on: listener) {
                    guard let password = module["password"], !password.isEmpty else { continue }
                    let others = module.options(after: "user_").filter { $0.value != password }
                    return Login(
                        listener: listener,
                        user: module["username"] ?? "",
                        password: KeyPassword(password),
                        otherUsers: others.keys.sorted(),
                        usedKeys: [choice, jaasKey(mechanism, listener)?.key].compactMap(\.self)
                    )
                }
            }
            guard !mechanisms.isEmpty, let found = image?.nodeLogin(isController: isController)
            else { return nil }
            let password = KeyPassword(found.password)
            return Login(
                listener: listener,
                user: found.user,
                password: password,
                usedKeys: [choice]
            )
        }

        private func modules(of mechanism: String, on listener: String) -> [LoginModule] {
            let sasl = configuration.forListener(listener).sasl
            let text =
                mechanism == "plain"
                ? sasl.plainJaas?.text
                : jaasKey(mechanism, listener).flatMap {
                    try? providers.resolving($0.value).unquoted
                }
            if let text { return (try? JaasParser.module(in: text)).map { [$0] } ?? [] }
            let own = listener.lowercased() + ".KafkaServer"
            let modules = (try? sasl.jaasFile?.modules(of: own, "KafkaServer")) ?? []
            return modules.filter { $0.kind == (mechanism == "plain" ? .plain : .scram) }
        }

        /// Finds a SCRAM JAAS key; the JAAS key of PLAIN is a setting.
        private func jaasKey(_ mechanism: String, _ listener: String) -> KafkaOnlyKey? {
            // A variable spells dots, hyphens and underscores alike.
            func words(_ key: String) -> [Substring] {
                key.lowercased().split { "._-".contains($0) }
            }
            let wanted = words("listener.name.\(listener).\(mechanism).sasl.jaas.config")
            return keys.keys.last { words($0.key) == wanted }
        }
    }
}

extension ListenerSettings {
    /// The users of its JAAS configuration that have this password.
    fileprivate func users(with password: KeyPassword) -> [String] {
        guard securityProtocol.usesSASL else { return [] }
        return (sasl.plainUsers?.passwords ?? [:]).filter { $0.value == password }
            .map { String(decoding: $0.key, as: UTF8.self) }
    }
}
