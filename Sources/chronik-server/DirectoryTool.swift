import Configuration
import Glibc
import Inspection
import Platform

/// Runs `inspect`, `repair` or `recover` on the real disk.
enum DirectoryTool {
    /// Prints the plan or what was done, and returns the exit code.
    static func run(_ command: RecoverCommand) -> Int32 {
        let platform = RealPlatform(loopCount: 1)
        var request = DirectoryRecovery.Request()
        request.stateFiles = command.stateFiles
        request.savePath = command.savePath
        request.resetsLostPartitions = command.resetsLostPartitions
        request.confirmedPlan = command.confirmedPlan
        do {
            let report = try DirectoryRecovery.run(
                request,
                in: command.dataDirectory,
                files: platform.files,
                now: platform.clock.wallMilliseconds
            )
            print(report, terminator: "")
            fflush(nil)
            return 0
        } catch {
            ChronikServer.printError(Logger.escapingControls("\(error)"))
            return 1
        }
    }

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
