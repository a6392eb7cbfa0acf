import Arguments
import Glibc
import Platform

/// Server processes on this machine, from their start to their end.
final class DevCluster {
    private final class Member {
        enum State {
            /// It was started, and has not been seen to end.
            case running(ChildProcess)
            /// With the time at which `--restart` starts it again.
            case down(restartTime: MonotonicTime?)
        }

        let node: DevNode
        /// Those of its latest start.
        var settings: DevSettings
        var state = State.down(restartTime: nil)

        init(_ node: DevNode, _ settings: DevSettings) {
            self.node = node
            self.settings = settings
        }

        var process: ChildProcess? {
            if case .running(let process) = state { process } else { nil }
        }

        var restartTime: MonotonicTime? { if case .down(let time) = state { time } else { nil } }
    }

    private static let timeout = Nanoseconds.seconds(60)
    private static let pollInterval = Nanoseconds.milliseconds(50)

    private let members: [Member]
    private let directory: DevDirectory
    private let readiness: DevReadiness
    private let context: CommandContext

    init(
        _ nodes: [DevNode],
        in directory: DevDirectory,
        _ context: CommandContext
    ) throws(CommandError) {
        members = try nodes.map { node throws(CommandError) in
            Member(node, try DevSettings(of: node, among: nodes, in: directory, context))
        }
        readiness = DevReadiness(nodeCount: nodes.count, context)
        self.directory = directory
        self.context = context
    }

    /// A node that is down has no process id.
    var summary: Details {
        let (first, settings) = (members[0].node, members[0].settings)
        let rows: [[Cell]] = members.map { member in
            [
                .integer(member.node.id), .integer(member.process?.id), "\(member.settings.broker)",
                "\(member.node.admin)", .text(directory.log(of: member.node.id)),
            ]
        }
        return Details(
            [
                "brokers": .text(members.map { "\($0.settings.broker)" }.joined(separator: ",")),
                "console": .text(settings.url(of: first.admin) + "/"),
                "schema_registry": .text(settings.url(of: first.registry)),
                "http": .text(settings.url(of: first.http)),
                "data_dir": .text(directory.path),
            ],
            tables: ["nodes": Table(["node", "pid", "broker", "admin", "log"], rows: rows)]
        )
    }

    var downNodes: [Int] { members.filter { $0.process == nil }.map(\.node.id) }

    /// Returns once every node serves clients and knows all others.
    func start() async throws(CommandError) {
        for warning in members.flatMap(\.settings.warnings) { context.output.warn(warning) }
        for member in members { _ = try launch(member, with: member.settings) }
        try await wait(for: members, until: .serving)
    }

    /// Notes the nodes that have ended, and starts those that are due; a node may be killed, to see
    /// what the others do.
    func watch() {
        let isInteractive = context.output.terminal.isInteractive
        let now = context.loop.clock.monotonic
        let due = context.arguments[DevCommand.restart].map { now + $0.inNanoseconds }
        for member in members {
            guard let ended = takeEnd(of: member, restartTime: due) else { continue }
            context.output.note(ended + (isInteractive ? "; Enter starts it again" : ""))
        }
        let isAsked = isInteractive && Self.takeTypedLine()
        for member in members where member.process == nil {
            guard isAsked || member.restartTime ?? .max <= now else { continue }
            do {
                let process = try launch(member, with: currentSettings(of: member))
                context.output.note("node \(member.node.id) starts again, with pid \(process.id)")
            } catch {
                member.state = .down(restartTime: nil)
                context.output.report(error)
            }
        }
    }

    /// Whether every node is down, and none will start by itself.
    var isDown: Bool { members.allSatisfy { $0.process == nil && $0.restartTime == nil } }

    /// Starts the nodes that are down, and then restarts the others one at a time.
    ///
    /// No node stops unless the settings of all are valid.
    func restart(reportingTo output: Output) async throws(CommandError) {
        let planned = try members.map { member throws(CommandError) in
            (member: member, settings: try currentSettings(of: member))
        }
        for warning in planned.flatMap(\.settings.warnings) { output.warn(warning) }
        let down = planned.filter { $0.member.process == nil }
        for launches in [down] + planned.filter({ $0.member.process != nil }).map({ [$0] }) {
            let step = launches.map(\.member)
            for failure in await stop(step) { output.warn(failure) }
            do {
                for (member, settings) in launches { _ = try launch(member, with: settings) }
                try await wait(for: step, until: .inSync)
            } catch {
                // The next restart then begins with these nodes, and spares the healthy ones.
                _ = await stop(step)
                throw error
            }
            for member in step { output.note("node \(member.node.id) has restarted") }
        }
    }

    /// Stops all nodes, and returns their failures once all have ended.
    func stop() async -> [String] { await stop(members) }

    private func stop(_ chosen: [Member]) async -> [String] {
        for member in chosen { member.process?.signal(SIGTERM) }
        let deadline = context.loop.clock.monotonic + Self.timeout
        var failures: [String] = []
        for member in chosen {
            guard let process = member.process else { continue }
            while process.state == .running {
                if context.loop.clock.monotonic > deadline { process.signal(SIGKILL) }
                await context.loop.sleep(for: Self.pollInterval)
            }
            if let ended = takeEnd(of: member), process.state != .exited(0) {
                failures.append(ended)
            }
        }
        return failures
    }

    private func currentSettings(of member: Member) throws(CommandError) -> DevSettings {
        try DevSettings(of: member.node, among: members.map(\.node), in: directory, context)
    }

    private func launch(
        _ member: Member,
        with settings: DevSettings
    ) throws(CommandError) -> ChildProcess {
        let process = try ChildProcess(
            [server] + settings.arguments,
            environment: settings.environment,
            output: .log(directory.log(of: member.node.id))
        )
        member.settings = settings
        member.state = .running(process)
        return process
    }

    private func wait(
        for chosen: [Member],
        until goal: DevReadiness.Goal
    ) async throws(CommandError) {
        let deadline = context.loop.clock.monotonic + Self.timeout
        for (index, member) in chosen.enumerated() {
            context.output.progress("nodes ready", done: Int64(index), of: Int64(chosen.count))
            while try await !readiness.hasReached(goal, member.settings) {
                if context.interrupt.isRequested { throw CommandError(nil, exitCode: .interrupted) }
                for other in chosen {
                    guard let ended = takeEnd(of: other) else { continue }
                    throw CommandError(ended, remedy: remedy(for: other))
                }
                guard context.loop.clock.monotonic < deadline else {
                    let id = member.node.id
                    throw CommandError(
                        "node \(id) is not ready after a minute: \(directory.lastLogLine(of: id))",
                        remedy: remedy(for: member)
                    )
                }
                await context.loop.sleep(for: Self.pollInterval)
            }
        }
        context.output.endProgress()
    }

    private func remedy(for member: Member) -> String {
        directory.isTemporary
            ? "with --data-dir, the logs are kept"
            : "read \(directory.log(of: member.node.id)), remove the cause, and repeat the command"
    }

    /// Marks a node whose process has ended as down, and says how it ended.
    private func takeEnd(of member: Member, restartTime: MonotonicTime? = nil) -> String? {
        guard let state = member.process?.state, state != .running else { return nil }
        let id = member.node.id
        guard case .exited(1...) = state else {
            member.state = .down(restartTime: restartTime)
            return "node \(id) \(state)"
        }
        // A node that failed by itself would only fail again.
        member.state = .down(restartTime: nil)
        return "node \(id) \(state): \(directory.lastLogLine(of: id))"
    }

    /// Reads a line without waiting; a background job must not read, or it would be stopped.
    private static func takeTypedLine() -> Bool {
        var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
        guard tcgetpgrp(STDIN_FILENO) == getpgrp(), poll(&input, 1, 0) == 1 else { return false }
        var line = [UInt8](repeating: 0, count: 4_096)
        return read(STDIN_FILENO, &line, 4_096) > 0
    }

    /// The server beside this program, or else the one on the `PATH`.
    private var server: String {
        let name = "chronik-server"
        guard let own = ChildProcess.ownProgram else { return name }
        let beside = "\(FileSystem.parent(of: own))/\(name)"
        return context.platform.files.exists(beside) ? beside : name
    }
}
