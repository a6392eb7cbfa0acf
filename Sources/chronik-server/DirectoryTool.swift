import Configuration
import Glibc
import Inspection
import Platform

/// Runs `inspect` or `repair` on the real disk.
enum DirectoryTool {
    /// Prints the report, and returns the exit code.
    static func run(_ command: DirectoryCommand) -> Int32 {
        let platform = RealPlatform(loopCount: 1)
        let configuration = command.configuration
        var defaults = DirectoryInspection.Defaults()
        defaults.nodeID = Int32(configuration.nodeID)
        defaults.offsetsPartitions = Int32(configuration.offsetsTopicPartitions)
        defaults.transactionPartitions = Int32(configuration.transactionTopicPartitions)
        defaults.hasPeers = command.hasPeers
        defaults.generator = platform.makeGenerator()
        let (path, files) = (configuration.dataDirectory, platform.files)
        let now = command.action == .applyRepair ? platform.clock.wallMilliseconds : nil
        let report =
            command.action == .inspect
            ? Report(inspecting: path, files: files, defaults: defaults)
            : Report(repairing: path, files: files, defaults: defaults, applyingAt: now)
        if report.status == .failed, !command.printsJSON {
            ChronikServer.printError(Logger.escapingControls(report.conclusion))
        } else {
            print(command.printsJSON ? report.json : report.text, terminator: "")
            fflush(nil)
        }
        return report.status.exitCode
    }
}
