import Arguments
import Bytes
import KafkaClient
import KafkaMessages
import Platform
import Synchronization

/// `chronik bundle`: collects the data for a bug report in one archive.
enum BundleCommand: Command {
    static let path = Positional(
        .path(),
        count: .optional,
        "The archive, which must not exist [chronik-bundle-TIME.tar]."
    )
    static let spec = CommandSpec(
        "bundle",
        "Collects the cluster's state for a bug report, without secrets.",
        details: """
            The archive has health, nodes, partitions, groups, configurations and each node's \
            metrics. It has no records, schemas, passwords, keys or tokens, and no logs. It does \
            have addresses and the names of topics, groups and users: read it before you send it.

            A part that cannot be read is left out, and manifest.json says why.
            """,
        parameters: [path]
    )

    static func run(_ context: CommandContext) async throws {
        let now = context.loop.clock.wallMilliseconds
        let stamp = UTCText.iso8601(milliseconds: now).filter { $0 != ":" && $0 != "-" }
        let path = context.arguments.all(path).first ?? "chronik-bundle-\(stamp).tar"
        let files = context.platform.files
        guard !files.exists(path) else {
            throw CommandError("\(path) exists", remedy: "name another file")
        }
        var collection = try BundleCollection(context, time: now)
        try await collection.collect()
        try files.replaceAtomically(path, with: ByteSlice(collection.finish()))
        let (parts, missing) = (collection.parts, collection.missing)
        for (name, reason) in missing { context.output.note("Left out \(name): \(reason)") }
        context.output.print(
            "Wrote \(counted(parts.count, "part")) to \(path). Add the nodes' logs to the report.",
            json: .object([
                "path": .string(path), "parts": .array(parts.map { .string($0) }),
                "missing": .array(missing.map { .string($0.name) }),
            ])
        )
    }
}

/// The parts of a bundle, most of which are the JSON output of another command.
private struct BundleCollection {
    /// Records a command's output.
    private final class Recorder: Terminal {
        let streams = Mutex<[OutputStream: [UInt8]]>([:])

        var isInteractive: Bool { false }
        func columns(of stream: OutputStream) -> Int? { nil }
        func readLine() -> String? { nil }
        func write(_ bytes: [UInt8], to stream: OutputStream) {
            streams.withLock { $0[stream, default: []] += bytes }
        }
    }

    private static let commands: KeyValuePairs<String, [String]> = [
        "doctor": ["doctor"], "health": ["cluster", "health"], "members": ["cluster", "members"],
        "upgrade": ["cluster", "upgrade"], "moves": ["cluster", "moves"],
        "topics": ["topic", "list", "--internal"], "groups": ["group", "list"],
        "transactions": ["txn", "list", "--open"], "quotas": ["quota", "list"],
        "links": ["link", "list"],
    ]
    private static let maxTopics = 1_000
    private static let timeoutMilliseconds: Milliseconds = 10_000

    private(set) var parts: [String] = []
    private(set) var missing: [(name: String, reason: String)] = []
    private var warnings: [(name: String, value: JSONValue)] = []
    private var archive: TarArchive
    private let context: CommandContext
    private let options: ConnectionOptions
    private let time: Int64

    init(_ context: CommandContext, time: Int64) throws {
        self.context = context
        self.time = time
        options = try ConnectionOptions(context)
        archive = TarArchive(seconds: time / 1_000)
    }

    /// Fails only on a refused login, or if no part could be read.
    mutating func collect() async throws {
        let context = context
        do {
            try await collectFromBrokers(try await context.connect())
        } catch {
            let error = CommandError(error)
            if [.denied, .usage].contains(error.exitCode) { throw error }
            missing.append(("configurations and metrics", error.message ?? ""))
        }
        await add("partitions.json") {
            Self.line(try await AdminClient(context).get("admin/cluster/partitions").json)
        }
        for (name, words) in Self.commands { try await add(name + ".json", printedBy: words) }
        guard !parts.isEmpty else { throw CommandError(missing.first?.reason) }
    }

    mutating func finish() -> [UInt8] {
        let manifest = JSONValue.object([
            "release": .string(Program.release),
            "time": .string(UTCText.iso8601(milliseconds: time)),
            "parts": .array(parts.map { .string($0) }),
            "missing": .object(missing.map { (name: $0.name, value: .string($0.reason)) }),
            "warnings": .object(warnings),
        ])
        archive.add("chronik-bundle/manifest.json", Self.line(manifest))
        return archive.bytes
    }

    private mutating func collectFromBrokers(_ cluster: ClusterClient) async throws {
        let (context, options) = (context, options)
        let brokers = cluster.routes.brokers.sorted { $0.key < $1.key }
        try await context.target.survey(brokers.map(\.value), cluster.settings, on: context.loop)
        await add("cluster-config.json") {
            Self.line(Self.json(try await ConfigResource.cluster.read(from: cluster)))
        }
        for (id, address) in brokers {
            await add("node-\(id)/config.json") {
                Self.line(Self.json(try await ConfigResource.broker(id).read(from: cluster)))
            }
            await add("node-\(id)/metrics.txt") {
                try await Self.metrics(of: address, options, context)
            }
        }
        let names = try await cluster.metadata(of: nil).topics.compactMap(\.name).sorted()
        if names.count > Self.maxTopics {
            let text = "only the first \(Self.maxTopics) of \(names.count) topics"
            warnings.append(("topic-configs.json", .string(text)))
        }
        let chosen = Array(names.prefix(Self.maxTopics))
        let results = await cluster.concurrently(chosen) { name async throws(ClientError) in
            Self.json(try await ConfigResource.topic(name).read(from: cluster).filter(\.isChanged))
        }
        let members = zip(chosen, results).map { name, result in
            (name: name, value: (try? result.get()) ?? .optional(result.error?.description))
        }
        await add("topic-configs.json") { Self.line(.object(members)) }
    }

    private static func metrics(
        of broker: SocketAddress,
        _ options: ConnectionOptions,
        _ context: CommandContext
    ) async throws -> [UInt8] {
        var failure: any Error = CommandError("\(broker) names no admin port")
        guard let port = context.target.adminPorts[broker], port != .unknown else { throw failure }
        let transport = try AdminTransport(
            timeoutMilliseconds: timeoutMilliseconds,
            options
        )
        for address in AdminEndpoint.addresses(of: port, at: broker, sendsCredentials: true) {
            do {
                let connection = PortConnection(
                    try AdminEndpoint(address, options),
                    BrokerCredentials(options),
                    output: context.output
                )
                return try await transport.text(at: "metrics", of: connection)
            } catch {
                failure = error
            }
        }
        throw failure
    }

    private mutating func add(_ name: String, _ read: () async throws -> [UInt8]) async {
        do {
            archive.add("chronik-bundle/" + name, try await read())
            parts.append(name)
        } catch {
            missing.append((name, CommandError(error).message ?? "it failed"))
        }
    }

    /// Adds a command's output even if the command fails, as `health` does for an unhealthy
    /// cluster.
    private mutating func add(_ name: String, printedBy words: [String]) async throws {
        guard case .run(let arguments) = try Program(ChronikProgram.commands.spec).parse(words),
            let command = ChronikProgram.commands.command(at: arguments.command[...])
        else { preconditionFailure("\(words) is not a command") }
        let recorder = Recorder()
        let inner = CommandContext(
            arguments: arguments,
            environment: context.environment,
            platform: context.platform,
            output: Output(format: .json, terminal: recorder),
            interrupt: context.interrupt,
            connection: Dictionary(context.arguments.entries.map { ($0.name, $0.text) }) { $1 }
        )
        await add(name) {
            var failure: (any Error)?
            do { try await command.run(inner) } catch { failure = error }
            let printed = recorder.streams.withLock { $0[.output] }
            if printed == nil, let failure { throw failure }
            return printed ?? []
        }
        if let said = recorder.streams.withLock({ $0[.error] }) {
            warnings.append((name, .string(String(decoding: said, as: UTF8.self))))
        }
    }

    private static func json(_ entries: [ConfigEntry]) -> JSONValue {
        let rows: [[Cell]] = entries.map { entry in
            let value = entry.value.map { Redaction.value($0.wireText, of: entry.key) }
            return [.name(entry.key), .text(entry.source), .text(value)]
        }
        return Table(["key", "source", "value"], rows: rows).json
    }

    private static func line(_ json: JSONValue) -> [UInt8] {
        Array((TerminalText.json(json) + "\n").utf8)
    }
}
