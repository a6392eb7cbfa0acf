import Arguments
import Bytes
import Compression
import KafkaClient
import KafkaProtocol
import Platform
import SchemaRegistry
import Schemas

/// `chronik produce`: a record for each line of standard input.
enum ProduceCommand: Command {
    static let topic = Positional(.name("TOPIC"), "The topic to write to.")
    static let key = Option("--key", short: "-k", .text("KEY"), "The key of every record.")
    static let separator = Option(
        "--key-separator",
        short: "-K",
        RecordTemplate.separator,
        #"Split each line into key and value at its first SEP, such as : or \t."#
    )
    static let header = Option(
        "--header",
        short: "-H",
        .pair,
        "A header of every record; repeatable."
    )
    static let partition = Option<Int32>(
        "--partition",
        short: "-p",
        .integer(0...Int32.max),
        "The partition [by the key's murmur2 hash; without a key, one at a time]."
    )
    static let compression = Option<Codec>(
        "--compression",
        short: "-z",
        .choice(["none": .none, "gzip": .gzip, "snappy": .snappy, "lz4": .lz4, "zstd": .zstd]),
        "The codec [none]."
    )
    static let tombstones = Flag(
        "--tombstones",
        "Send an empty value as null, which deletes its key."
    )
    static let raw = Flag("--raw", "Keep a byte order mark, and every CR.")
    static let form = Option<RecordInput.Form>(
        "--input",
        short: "-i",
        .cases,
        "Lines as they are, records in JSON, lines that encode bytes, or all as one record [lines]."
    )
    static let ignore = Option(
        "--ignore",
        ValueKind<RecordInput.Field>.cases.list,
        "With --input json, do not keep these."
    )
    static let keySchema = Option("--key-schema", SchemaName.kind, "As --value-schema, for keys.")
    static let valueSchema = Option(
        "--value-schema",
        SchemaName.kind,
        "Values are JSON; encode them by SUBJECT, SUBJECT:VERSION, an id or a GUID."
    )
    static let keyMessage = Option("--key-message", .name(), "As --value-message, for keys.")
    static let valueMessage = Option(
        "--value-message",
        .name(),
        "The full name of the Protobuf message [the schema's first]."
    )
    static let schemaInHeader = Flag(
        "--schema-in-header",
        "Name the schema by its GUID in a header, not by its id before the payload."
    )

    static let spec = CommandSpec(
        "produce",
        "Writes the lines of standard input to a topic.",
        aliases: ["topic produce"],
        details: """
            The producer is idempotent and waits for a majority of the replicas (acks=all). The \
            exit code is 0 only if every record was acknowledged. A topic that does not exist is \
            created if the broker has auto.create.topics.enable.

            A line ends with LF or CR LF, or with CR in JSON that has no LF. \
            A byte order mark is dropped, and UTF-16 after one becomes UTF-8. \
            A blank line is skipped where JSON or a key separator is expected. At a line that is \
            refused the command ends: the lines before it are stored, and no others.

            --input json takes what `chronik consume --format json` or `kcat -J` prints, and the \
            console's download, also indented or as a list. It keeps keys, values, headers, \
            timestamps and partitions.
            """,
        parameters: [
            topic, key, separator, header, partition, compression, tombstones, raw, form, ignore,
            valueSchema, keySchema, valueMessage, keyMessage, schemaInHeader,
        ]
    )

    static func run(_ context: CommandContext) async throws {
        let arguments = context.arguments
        let input = try input(arguments)
        let name = arguments[topic]
        let encoder = RecordEncoder(context, usesHeaders: arguments[schemaInHeader])
        // A wrong schema fails before the topic is created.
        for encoding in input.common.encodings {
            let found = try await encoder.schemas.entry(encoding.schema).registered
            // A registry looks in other contexts for a subject that the default context lacks.
            if case .subject(let asked, _) = encoding.schema,
                QualifiedSubject(asked).context != found.context
            {
                context.output.warn("the schema of \(asked) is that of \(found.subject ?? asked)")
            }
        }
        let producer = try await TopicProducer(
            topic: name,
            codec: arguments[compression] ?? Codec.none,
            in: context.connect()
        )
        if let wanted = arguments[partition], wanted >= producer.partitionCount {
            throw CommandError.noPartition(wanted, of: name, count: Int(producer.partitionCount))
        }
        if context.output.terminal.isInteractive, input.form != .whole {
            context.output.note("Each line becomes a record; end with Ctrl-D.")
        }
        var summary: String {
            "\(producer.acknowledged) record\(producer.acknowledged == 1 ? "" : "s") to \(name)"
        }
        var linesDone = 0
        do {
            try await send(input, encoder, through: producer, context, linesDone: &linesDone)
        } catch {
            // Only a request that fails leaves records in doubt.
            let rest =
                error is ClientError
                ? "others may be stored too" : "nothing from line \(linesDone + 1) on was sent"
            context.output.note("Stopped after producing \(summary); \(rest).")
            throw error
        }
        guard context.output.format == .json else {
            return context.output.note("Produced \(summary).")
        }
        let json = JSONValue.object([
            "topic": .string(name), "records": .integer(producer.acknowledged),
        ])
        context.output.print(summary, json: json)
    }

    private static func input(_ arguments: ParsedArguments) throws(CommandError) -> RecordInput {
        let form = arguments[form] ?? .lines
        let hasSchema = arguments.contains(keySchema) || arguments.contains(valueSchema)
        let rules: [(isBroken: Bool, text: String)] = [
            (
                arguments.contains(key) && arguments.contains(separator),
                "--key and --key-separator exclude each other"
            ),
            (
                arguments.contains(separator) && [.json, .whole].contains(form),
                "--key-separator and --input \(form) exclude each other"
            ),
            (arguments.contains(ignore) && form != .json, "--ignore needs --input json"),
            (
                arguments.contains(keyMessage) && !arguments.contains(keySchema),
                "--key-message needs --key-schema"
            ),
            (
                arguments.contains(valueMessage) && !arguments.contains(valueSchema),
                "--value-message needs --value-schema"
            ),
            (
                arguments[schemaInHeader] && !hasSchema && form != .json,
                "--schema-in-header needs a schema"
            ),
        ]
        if let rule = rules.first(where: \.isBroken) { throw .usage(rule.text) }
        var common = RecordDraft(
            message: .init(key: arguments[key].map { ByteSlice($0) }, value: nil)
        )
        common.message.headers = arguments.all(header).map { ($0.key, ByteSlice($0.value)) }
        common.message.partition = arguments[partition]
        let options = [
            (RecordPart.key, keySchema, keyMessage), (.value, valueSchema, valueMessage),
        ]
        common.encodings = options.compactMap { part, schema, message in
            arguments[schema].map { .init(part: part, schema: $0, messageName: arguments[message]) }
        }
        return RecordInput(
            form: form,
            common: common,
            separator: arguments[separator],
            sendsTombstones: arguments[tombstones],
            ignored: Set(arguments.all(ignore).joined())
        )
    }

    /// `linesDone` counts the first lines, each of which is acknowledged or skipped.
    private static func send(
        _ input: RecordInput,
        _ encoder: RecordEncoder,
        through producer: TopicProducer,
        _ context: CommandContext,
        linesDone: inout Int
    ) async throws {
        let stream = StandardInput(context)
        var splitter = LineSplitter(isRaw: context.arguments[raw], isJSON: input.form == .json)
        var numbering = InputEntries(input)
        var isLast = false
        var hasWarnedOfTime = false
        while !isLast {
            let isWhole = input.form == .whole
            let chunk =
                try await isWhole ? stream.all(limit: LineSplitter.maxLineBytes) : stream.chunk()
            let lines = isWhole ? [chunk] : try splitter.lines(in: chunk)
            isLast = isWhole || chunk.isEmpty
            if producer.acknowledged == 0, !context.arguments.contains(form),
                lines.first.map(RecordInput.isEnvelope) == true
            {
                context.output.warn(
                    "each whole line becomes a value; --input json copies the records"
                )
            }
            if linesDone == 0, !isWhole, !context.arguments[raw],
                lines.first?.firstIndex(of: [0x0d]) != nil
            {
                context.output.warn(
                    "line 1 holds a CR, which does not end it; "
                        + #"to split there, pipe it through tr '\r' '\n'"#
                )
            }
            var (drafts, unreadable): ([RecordDraft], CommandError?) = ([], nil)
            // For each draft, and for what follows the last one.
            var linesBefore: [Int] = []
            for entry in numbering.entries(in: lines, isLast: isLast) {
                do throws(CommandError) {
                    drafts += try records(of: entry.text, input, producer)
                    linesBefore += repeatElement(
                        entry.linesBefore,
                        count: drafts.count - linesBefore.count
                    )
                } catch {
                    unreadable = error
                    linesBefore.append(entry.linesBefore)
                    break
                }
            }
            if unreadable == nil { linesBefore.append(numbering.linesTaken) }
            if !hasWarnedOfTime, let (index, doubt) = firstDoubtfulTime(in: drafts) {
                hasWarnedOfTime = true
                context.output.warn(
                    "line \(linesBefore[index] + 1) keeps its timestamp, although \(doubt);"
                        + " retention goes by it, so give milliseconds, or --ignore timestamp"
                )
            }
            // The lines before an invalid one are sent, however the input was cut into chunks.
            let (messages, unfit) = await encoder.encode(drafts)
            // A list is sent whole or not at all, so that a line says where to go on.
            let done = linesBefore[messages.count]
            let count = linesBefore.firstIndex(of: done) ?? messages.count
            try await producer.send(Array(messages.prefix(count)))
            linesDone = done
            guard let error = unfit ?? unreadable else { continue }
            throw CommandError(
                "line \(linesDone + 1)\(unfit == nil ? "" : ":") \(error.message ?? "")",
                remedy: error.remedy,
                exitCode: error.exitCode
            )
        }
    }

    /// Such a time may be meant, so it is no reason to refuse the record.
    private static func firstDoubtfulTime(in drafts: [RecordDraft]) -> (Int, String)? {
        for (index, draft) in drafts.enumerated() {
            if let doubt = draft.message.timestamp.flatMap(EpochMilliseconds.refusal) {
                return (index, doubt)
            }
        }
        return nil
    }

    private static func records(
        of text: ByteSlice,
        _ input: RecordInput,
        _ producer: TopicProducer
    ) throws(CommandError) -> [RecordDraft] {
        let drafts = try input.records(of: text)
        for draft in drafts {
            guard let index = draft.message.partition, index >= producer.partitionCount else {
                continue
            }
            throw CommandError(
                "names partition \(index), and the topic has \(counted(producer.partitionCount, "partition"))",
                remedy: "add partitions, or --ignore partition to place records by their keys"
            )
        }
        return drafts
    }
}

extension CommandError {
    static func noPartition(_ index: Int32, of topic: String, count: Int) -> CommandError {
        CommandError("topic \(topic) has no partition \(index); they are 0 to \(count - 1)")
    }
}
