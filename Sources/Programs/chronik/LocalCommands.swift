/// The commands that also concern this machine, or need no cluster.
enum LocalCommands {
    static let all: [CommandNode] = [
        .command(DevCommand.self), .command(DoctorCommand.self), .command(BundleCommand.self),
        .command(InventoryCommand.self), .command(RunbookCommand.self),
    ]
}
