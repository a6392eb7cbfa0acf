import Backup
import Configuration
import Cryptography
import Glibc
import ObjectStorage
import Platform

/// Runs `restore` against the real store and disk.
struct RestoreTool: Sendable {
    /// The attempts per request; the backoff between them adds up to at most half a minute.
    private static let attempts = 12

    private let command: RestoreCommand
    private let source: any ObjectSource
    private let key: EncryptionKey?
    private let platform: RealPlatform

    /// Prints the outcome, and ends the process.
    static func run(_ command: RestoreCommand) -> Never {
        signal(SIGPIPE, SIG_IGN)
        let platform = RealPlatform(loopCount: 1)
        let store: (any ObjectStore)?
        let key: EncryptionKey?
        do {
            key = try ObjectStores.encryptionKey(command.configuration)
            store = try ObjectStores.open(command.configuration, on: platform)
        } catch {
            ChronikServer.printError(error.message)
            ChronikServer.exit(ConfigurationError.exitCode)
        }
        guard let store else { preconditionFailure("a restore without object.store.url") }
        let source = RetryingStore(
            store,
            attempts: attempts,
            loop: platform.loops[0],
            generator: platform.makeGenerator(),
            metrics: MetricsRegistry()
        )
        let tool = RestoreTool(command: command, source: source, key: key, platform: platform)
        Task(executorPreference: platform.loops[0]) {
            do {
                try await tool.carryOut()
                ChronikServer.exit(0)
            } catch {
                ChronikServer.printError(Logger.escapingControls("\(error)"))
                ChronikServer.exit(1)
            }
        }
        while true { pause() }
    }

    private func carryOut() async throws {
        let (path, files) = (command.configuration.dataDirectory, platform.files)
        switch command.action {
        case .list:
            let points = try await RestorePreparation.list(in: source)
            output(RestoreReport.list(points))
            if points.isEmpty { note("\(source.url) has no recovery point") }
        case .plan(let point):
            _ = try await plan(point)
            output(["", "nothing was prepared (--dry-run)"])
        case .prepare(let point):
            try RestorePreparation.checkEmpty(path, files)
            let plan = try await plan(point)
            try RestorePreparation.prepare(path, for: plan, from: source.url, files: files)
            output([
                "",
                "Prepare every other node with --point \(plan.point.id), then start all with"
                    + " object.store.url = \(source.url)",
                "prepared \(path)",
            ])
        }
    }

    private func plan(_ point: String?) async throws -> RestorePlan {
        note("reading the recovery points of \(source.url)")
        let plan = try await RestorePreparation.plan(from: source, point: point, key: key) {
            done,
            total in
            note("verified part \(done) of \(total)")
        }
        output(RestoreReport.plan(plan))
        let interval = command.configuration.objectStore.recoveryIntervalMilliseconds
        let now = ClusterTime(platform.clock.wall.rawValue)
        for warning in RestoreReport.warnings(plan, now: now, recoveryInterval: interval) {
            note("warning: " + warning)
        }
        return plan
    }

    private func output(_ lines: [String]) {
        for line in lines { print(Logger.escapingControls(line)) }
        fflush(nil)
    }

    private func note(_ text: String) { LogOutput.write(Logger.escapingControls(text) + "\n") }
}
