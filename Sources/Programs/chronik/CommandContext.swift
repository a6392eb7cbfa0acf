import Arguments
import Platform

/// The arguments, environment and output of a running command.
struct CommandContext: Sendable {
    let arguments: ParsedArguments
    let environment: [String: String]
    let platform: any HostPlatform
    let output: Output
    let interrupt: Interrupt
    /// For a second cluster: the connection options, in place of those of the command line.
    var connection: [String: String]?
    let target = TargetCluster()

    var loop: EventLoop { platform.loops[0] }
}
