import JSONParsing
import Platform

/// A `status`, `restart` or `stop`, which a cluster's supervisor carries out for another process.
///
/// The caller sends one line, `ACTION FORMAT`. Each line of the response is a JSON object with the
/// text for the caller's `output` or `error` stream, and the last one has its `exit` code.
struct DevRequest {
    enum Action: String {
        case status, restart, stop
    }

    /// The caller's standard streams.
    private struct RemoteTerminal: Terminal {
        let channel: LineChannel

        var isInteractive: Bool { false }

        func columns(of stream: OutputStream) -> Int? { nil }

        func write(_ bytes: [UInt8], to stream: OutputStream) {
            let text = JSONValue.string(String(decoding: bytes, as: UTF8.self))
            let line: JSONValue =
                stream == .output ? .object(["output": text]) : .object(["error": text])
            channel.send(line.text)
        }

        func readLine() -> String? { nil }
    }

    let action: Action
    /// Prints in the caller's format, to the caller's streams.
    let output: Output
    private let channel: LineChannel

    /// `nil` unless a valid request arrives within two seconds.
    static func receive(from channel: LineChannel, on loop: EventLoop) async -> DevRequest? {
        let deadline = loop.clock.monotonic + .seconds(2)
        let line = await channel.receive(on: loop) { loop.clock.monotonic > deadline }
        guard let words = line?.split(separator: " ").map(String.init), words.count == 2,
            let action = Action(rawValue: words[0]), let format = Output.Format(rawValue: words[1])
        else { return nil }
        let output = Output(format: format, terminal: RemoteTerminal(channel: channel))
        return DevRequest(action: action, output: output, channel: channel)
    }

    func finish(_ failure: CommandError?) {
        if let failure { output.report(failure) }
        channel.send(JSONValue.object(["exit": .integer(failure?.exitCode.rawValue ?? 0)]).text)
    }

    /// Sends a request to the cluster in `directory`, and prints the response as it arrives.
    static func send(_ action: Action, to directory: String, _ context: CommandContext) async throws
    {
        guard let channel = try DevSocket.connect(to: directory) else {
            return try await reportNoSupervisor(for: action, in: directory, context)
        }
        channel.send("\(action.rawValue) \(context.output.format.rawValue)")
        while let line = await channel.receive(on: context.loop),
            let response = try? JSONReader.parse(line[...])
        {
            if let text = response["output"]?.stringValue { context.output.write(Array(text.utf8)) }
            if let text = response["error"]?.stringValue { context.output.writeError(text) }
            guard let code = response["exit"]?.integerValue else { continue }
            if code == 0 { return }
            throw CommandError(nil, exitCode: .init(rawValue: Int32(clamping: code)) ?? .failure)
        }
        throw CommandError(
            "the cluster in \(directory) ended before it responded",
            remedy: "read the logs in that directory"
        )
    }

    /// `directory` is `nil` if it was temporary.
    static func reportStopped(keeping directory: String?, to output: Output) {
        output.print(
            "The cluster is stopped. "
                + (directory.map { "Its data stays in \($0)." } ?? "Its data is deleted."),
            json: .object(["status": .string("stopped"), "data_dir": .optional(directory)])
        )
    }

    private static func reportNoSupervisor(
        for action: Action,
        in directory: String,
        _ context: CommandContext
    ) async throws(CommandError) {
        guard let count = try DevDirectory.nodeCount(in: directory, context.platform.files) else {
            throw CommandError(
                "\(directory) holds no cluster of `chronik dev`",
                remedy: "give the --data-dir that it was started with, or run `chronik dev start`"
            )
        }
        guard !DevDirectory.isInUse(directory, context.platform.files) else {
            throw CommandError(
                "the cluster in \(directory) runs, but its socket cannot be reached",
                remedy: "repeat the command if it is just starting; otherwise stop it with Ctrl-C"
            )
        }
        guard action == .stop else {
            throw CommandError(
                "the cluster in \(directory) is not running",
                remedy: "start it with \(DevCommand.line("start -n \(count)", in: directory)),"
                    + " and the other options that it had"
            )
        }
        // The nodes of a supervisor that was killed end by themselves, but not at once.
        let deadline = context.loop.clock.monotonic + .seconds(60)
        while DevDirectory.hasServers(of: count, in: directory, context.platform.files) {
            guard context.loop.clock.monotonic < deadline else {
                throw CommandError(
                    "a server still runs in \(directory), but its supervisor has ended",
                    remedy: "end that chronik-server yourself"
                )
            }
            await context.loop.sleep(for: .milliseconds(50))
        }
        reportStopped(keeping: directory, to: context.output)
    }
}
