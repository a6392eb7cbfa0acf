/// The commands for the cluster as a whole.
enum ClusterCommands {
    static let all: [CommandNode] = []
}
