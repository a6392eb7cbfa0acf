import Configuration
import Glibc
import Inspection
import KafkaProtocol
import ObjectStorage
import Platform
import ServerDefaults

/// Runs `inspect`, `repair` or `recover` on the real disk.
enum DirectoryTool {
    /// Prints the plan or what was done, and ends the process.
    static func recover(_ command: RecoverCommand) -> Never {
        signal(SIGPIPE, SIG_IGN)
        let platform = RealPlatform(loopCount: 1)
        Task(executorPreference: platform.loops[0]) {
            let bucket = await surveyBucket(for: command, on: platform)
            ChronikServer.exit(run(command, bucket, on: platform))
        }
        while true { pause() }
    }

    /// Reads the bucket; the store may be lost with the other nodes, which must not prevent the
    /// recovery.
    private static func surveyBucket(
        for command: RecoverCommand,
        on platform: RealPlatform
    ) async -> BucketSurvey {
        do {
            guard command.savePath == nil,
                let store = try ObjectStores.open(command.configuration, on: platform)
            else { return BucketSurvey() }
            let source = RetryingStore(
                store,
                attempts: 4,
                loop: platform.loops[0],
                generator: platform.makeGenerator(),
                metrics: MetricsRegistry()
            )
            return try await BucketSurvey(reading: source)
        } catch {
            return BucketSurvey(failure: error)
        }
    }

    private static func run(
        _ command: RecoverCommand,
        _ bucket: BucketSurvey,
        on platform: RealPlatform
    ) -> Int32 {
        var request = DirectoryRecovery.Request()
        request.bucket = bucket
        request.stateFiles = command.stateFiles
        request.savePath = command.savePath
        request.resetsLostPartitions = command.resetsLostPartitions
        request.confirmedPlan = command.confirmedPlan
        do {
            let report = try DirectoryRecovery.run(
                request,
                in: command.configuration.dataDirectory,
                files: platform.files,
                now: platform.clock.wall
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
        defaults.nodeID = NodeID(Int32(configuration.nodeID))
        defaults.offsetsPartitions = configuration.broker.offsetsPartitions
        defaults.transactionPartitions = configuration.broker.transactionPartitions
        defaults.hasPeers = command.hasPeers
        defaults.generator = platform.makeGenerator()
        let (path, files) = (configuration.dataDirectory, platform.files)
        let now = command.action == .applyRepair ? platform.clock.wall : nil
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
