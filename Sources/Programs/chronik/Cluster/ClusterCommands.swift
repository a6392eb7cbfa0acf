import Arguments

/// The commands for the cluster as a whole.
enum ClusterCommands {
    static let all: [CommandNode] = [
        .group(
            CommandSpec(
                "cluster",
                "Shows the cluster's health, nodes and connections, and moves replicas."
            ),
            [
                .command(HealthCommand.self), .command(MembersCommand.self),
                .command(UsageCommand.self),
                .command(ConnectionsCommand.self), .command(ElectCommand.self),
                .command(TransferCommand.self), .command(ReassignCommand.self),
                .command(RebalanceCommand.self), .command(MovesCommand.self),
                .command(BalancerCommand.self), .command(DecommissionCommand.self),
                .command(ReplaceCommand.self), .command(UpgradeCommand.self),
            ]
        ),
        .group(
            CommandSpec(
                "backup",
                "Takes, lists and verifies recovery points in the object store.",
                details: "`chronik-server restore` prepares a new cluster from a recovery point."
            ),
            [
                .command(CreateBackupCommand.self), .command(ListBackupsCommand.self),
                .command(VerifyBackupCommand.self), .command(TakeOverCommand.self),
            ]
        ),
    ]
}

extension ValueKind where Value == Int32 {
    static var node: Self { .integer(0...Int32.max, "NODE") }
}
