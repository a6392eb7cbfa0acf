import Arguments
import Configuration
import KafkaClient
import KafkaMessages
import Platform
import Security

enum UserList: Command {
    static let spec = CommandSpec("list", "Lists users with their SCRAM mechanisms.")

    static func run(_ context: CommandContext) async throws {
        try await BatchClient.run(context) { client in
            let users = try await Credentials(client: client).all().sorted { $0.key < $1.key }
            let rows = users.map { [Cell.name($0.key), Credentials.cell($0.value)] }
            context.output.print(Table(["user", "mechanisms"], rows: rows))
        }
    }
}

enum UserCreate: Command {
    static let name = Positional(.wireName("USER"), "The user.")
    static let ifNotExists = Flag(
        "--if-not-exists",
        "Leave an existing user and its password as they are."
    )
    static let spec = CommandSpec(
        "create",
        "Creates a user with a password for both SCRAM mechanisms.",
        parameters: [name] + NewPassword.parameters + [ifNotExists]
    )

    static func run(_ context: CommandContext) async throws {
        let (name, password) = (context.arguments[name], try await NewPassword(context))
        try await BatchClient.run(context) { client in
            let credentials = Credentials(client: client)
            guard let mechanisms = try await credentials.all()[name] else {
                return try await credentials.set(password, of: name, for: ScramMechanism.allCases)
            }
            guard context.arguments[ifNotExists] else {
                throw CommandError(
                    "user \(name.wireText) exists",
                    remedy:
                        "change the password with `chronik user set-password`, or add --if-not-exists"
                )
            }
            let held = Credentials.cell(mechanisms)
            context.output.print(
                "User \(name.wireText) exists already, with \(Credentials.passwords(for: mechanisms)).",
                json: Details(["user": .name(name), "mechanisms": held, "status": "exists"]).json
            )
            context.output.note("The user keeps its password, which was not compared.")
            // An interrupted run leaves such a user.
            for missing in ScramMechanism.allCases where !mechanisms.contains(missing) {
                context.output.warn(
                    "it has no password for \(missing.sasl.rawValue); to add one, delete the user and create it again"
                )
            }
        }
    }
}

enum UserSetPassword: Command {
    static let spec = CommandSpec(
        "set-password",
        "Changes the password of every mechanism that a user has.",
        parameters: [UserCreate.name] + NewPassword.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let (name, password) = (context.arguments[UserCreate.name], try await NewPassword(context))
        try await BatchClient.run(context) { client in
            let credentials = Credentials(client: client)
            guard let mechanisms = try await credentials.all()[name] else {
                throw Credentials.unknown(name)
            }
            try await credentials.set(password, of: name, for: mechanisms)
        }
    }
}

enum UserDelete: Command {
    static let names = Positional(.wireName("USER"), count: .oneOrMore, "The users.")
    static let spec = CommandSpec(
        "delete",
        "Deletes users' credentials and delegation tokens, and ends their sessions; their ACLs and quotas stay.",
        parameters: [names] + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        try await BatchClient.run(context) { client in
            let credentials = Credentials(client: client)
            let all = try await credentials.all()
            let names = context.arguments.all(names).distinct
            for name in names where all[name] == nil {
                client.failures.add(Credentials.unknown(name))
            }
            let known = names.filter { all[$0] != nil }
            guard !known.isEmpty else { return context.output.printNoChanges() }
            let steps = known.map { [Cell.name($0), Credentials.cell(all[$0] ?? [])] }
            let risk = try await warning(about: known, context, client.cluster)
            let summary = "Delete \(counted(known.count, "user")); ACLs and quotas stay." + risk
            let users = named("user", known.map(\.wireText))
            let plan = Plan(summary, steps: Table(["user", "mechanisms"], rows: steps))
                .worded(as: ["Delete \(users); ACLs and quotas stay." + risk])
            guard try await plan.confirm(context) else { return }
            var failed: Set<String> = []
            for mechanism in ScramMechanism.allCases {
                let holders = known.filter { all[$0]?.contains(mechanism) == true }
                let deleted = try await credentials.delete(mechanism, of: holders)
                failed.formUnion(Set(holders).subtracting(deleted))
            }
            let rows = known.filter { !failed.contains($0) }.map { [Cell.name($0), "deleted"] }
            context.output.print(changes: Table(["user", "status"], rows: rows)) {
                "Deleted user \($0[0].text)."
            }
        }
    }

    /// Empty unless the deletion may leave nobody to administer the cluster.
    ///
    /// Brokers do not report the bootstrap user. If nobody else may delete users, that user is the
    /// caller.
    private static func warning(
        about users: [String],
        _ context: CommandContext,
        _ cluster: ClusterClient
    ) async throws -> String {
        let listed = await AclGrant.superUsers(of: cluster)
        let isDeleted = { (user: Principal) in users.contains { Principal(user: $0) == user } }
        var text = ""
        if !listed.isEmpty, listed.allSatisfy(isDeleted) {
            text += " Warning: no user of super.users will be left."
        }
        if let own = try ConnectionOptions(context)[.saslUser], users.contains(own) {
            text +=
                " Warning: you are logged in as \(own); if that is the only super user, "
                + "nobody can manage users and ACLs afterwards."
        }
        return text
    }
}
