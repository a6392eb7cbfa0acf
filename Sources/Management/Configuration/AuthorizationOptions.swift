import Platform
import Security
import ServerDefaults

extension AuthorizationOptions {
    /// `nil` in place of the empty list, because `super.users` has no default to show.
    private var listedSuperUsers: [Principal]? {
        get { superUsers.isEmpty ? nil : superUsers }
        set { superUsers = newValue ?? [] }
    }

    static let settings = SettingGroup(
        heading: "Authorization",
        settings: [
            Setting(
                "authorization.enable",
                \.authorization.isEnabled,
                .flag,
                "Check every request against the ACLs. Once most nodes have true, all enforce them, until every node has false."
            ),
            Setting(
                "super.users",
                optional: \.authorization.listedSuperUsers,
                principals,
                "Principals that may do everything, whatever the ACLs say."
            ),
            Setting(
                "allow.everyone.if.no.acl.found",
                \.authorization.allowsEveryoneWithoutAcls,
                .flag,
                "Open a resource to every client while no ACL matches it."
            ),
        ]
    )

    /// Semicolons separate principals, as in Kafka, because a certificate's name has commas.
    private static let principals = ValueType<[Principal]>(
        placeholder: "User:NAME;…",
        allowed: "principals such as User:admin, with semicolons between",
        parse: { text in
            let items = text.split(separator: ";").map(\.trimmed).filter { !$0.isEmpty }
            let principals = items.compactMap(Principal.init(_:))
            return principals.count == items.count && !items.isEmpty ? principals : nil
        },
        text: { $0.map(\.description).joined(separator: ";") }
    )

    /// Warnings about super users that have no effect.
    func warnings(readsGroups: Bool) -> [String] {
        guard isEnabled else {
            return superUsers.isEmpty
                ? []
                : [
                    "super.users is set, but every client may do everything; set "
                        + "authorization.enable=true to enforce ACLs"
                ]
        }
        return superUsers.filter {
            $0.type != "User" && !($0.isGroup && readsGroups) || $0.name.contains(",User:")
        }.map {
            "super.users has '\($0)', which no client logs in as; write User:NAME, with "
                + "semicolons between several"
                + ($0.isGroup ? ", or set sasl.oauthbearer.groups.claim.name" : "")
        }
    }
}
