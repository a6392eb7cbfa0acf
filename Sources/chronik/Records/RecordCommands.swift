/// The commands that write and read records.
enum RecordCommands {
    static let all: [CommandNode] = []
}
