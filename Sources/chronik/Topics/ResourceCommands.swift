/// The commands for topics, groups, configurations, users, ACLs, quotas and transactions.
enum ResourceCommands {
    static let all: [CommandNode] = []
}
