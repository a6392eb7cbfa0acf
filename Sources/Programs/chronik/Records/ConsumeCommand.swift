import Arguments
import KafkaClient
import KafkaProtocol
import Platform
import Schemas

/// `chronik consume`: prints the records of topics.
enum ConsumeCommand: Command {
    static let topics = Positional(.name("TOPIC"), count: .any, "The topics to read.")
    static let pattern = TopicChoice.patternOption(
        "Read the topics whose whole name matches, in RE2's syntax, but no internal ones."
    )
    static let follow = Flag("--follow", short: "-f", "Wait for new records at the end.")
    static let offset = Option(
        "--offset",
        short: "-o",
        StartOffset.kind,
        "Start each partition at this offset, at its beginning or end, or at -N before its end."
    )
    static let last = Option<Int64>(
        "--last",
        .integer(0...Int64.max),
        "Start N offsets before each partition's end; 0 with --follow shows only new records."
    )
    static let since = Option(
        "--since",
        PointInTime.kind,
        "Start at a time: ISO 8601 (UTC without a zone), milliseconds since 1970, or 1h ago."
    )
    static let until = Option("--until", PointInTime.kind, "End before this time.")
    static let partitions = Option(
        "--partition",
        short: "-p",
        ValueKind<Int32>.integer(0...Int32.max).list,
        "Read only these partitions [all]."
    )
    static let count = Option<Int>(
        "--count",
        short: "-n",
        .integer(1...Int.max),
        "End after N records."
    )
    static let filter = Option(
        "--filter",
        .text("TEXT"),
        "Print only records with this text in a key, value or header, in any ASCII case."
    )
    static let conditions = Option(
        "--where",
        .text("CONDITIONS"),
        "Print only records whose fields meet these, as in 'value.total >= 100 and key ~ eu'."
    )
    static let readCommitted = Option<Bool>(
        "--isolation",
        .choice(["read_committed": true, "read_uncommitted": false]),
        "Whether open and aborted transactions are hidden [read_committed]."
    )
    static let template = Option(
        "--template",
        short: "-t",
        // No topic's name has a percent sign, so `-f TOPIC` still follows.
        sharedAlias: .init("-f") { $0.contains("%") },
        RecordTemplate.kind,
        #"How a record is printed; also -f before a text with % [%v\n]."#
    )
    static let decode = Option(
        "--decode",
        short: "-d",
        ValueKind<RecordPart>.cases.list,
        "Print these parts as JSON, by the registered schemas that they name."
    )
    static let schemaContext = Option(
        "--context",
        ContextSearch.kind,
        "With --decode, the registry's context [that in which the topic's subject has the id]."
    )
    static let group = Option(
        "--group",
        short: "-g",
        .wireName("GROUP"),
        "Read as a member of this consumer group, and commit each record once it is printed."
    )
    static let shareGroup = Option(
        "--share-group",
        .wireName("GROUP"),
        "Take records from this share group's queue, and accept each once it is printed."
    )

    static let spec = CommandSpec(
        "consume",
        "Prints the records of topics.",
        aliases: ["topic consume"],
        details: #"""
            It reads from the beginning to the current end, joins no group and commits nothing. \#
            --format json prints an object per line. On a terminal, control characters are escaped.

            With --group it starts at the group's offsets, and where there is none, where the \#
            other options say. With --decode, what cannot be decoded is shown as bytes, with the \#
            reason.

            --filter and --where are the console's Filter and Fields; with --decode they see the \#
            decoded records. --count then counts matches. Standard error shows how many records \#
            were searched, and how many could not be.

            With --share-group it joins that group, whose other members then do not get these \#
            records. The group's configuration sets where it starts and what it sees of \#
            transactions. Without --follow it ends after a second without a record.

            A template has %t topic, %p partition, %o offset, %k key, %v value, %K and %V their \#
            lengths (-1 for null), %T timestamp in milliseconds, %d timestamp in ISO 8601, \#
            %h headers, %% and the escapes \n \t \r \0 \\ \xNN. kcat's %s and %S mean %v and %V.
            """#,
        parameters: [
            topics, pattern, follow, offset, last, since, until, partitions, count, readCommitted,
            filter, conditions, template, decode, schemaContext, group, shareGroup,
        ]
    )

    static func run(_ context: CommandContext) async throws {
        let (arguments, output) = (context.arguments, context.output)
        try check(arguments, format: output.format)
        let matcher = try arguments[pattern].map(TopicChoice.compile)
        if arguments.all(pattern).count > 1 {
            output.warn("consume reads only the last --pattern; join them with |")
        }
        let search = try RecordSearch(context)
        let cluster = try await context.connect()
        let parts = arguments.all(decode).joined().distinct
        var decoder: RecordDecoder?
        if !parts.isEmpty {
            decoder = .init(
                parts: parts,
                schemas: .init(context),
                context: arguments[schemaContext]
            )
        }
        var printer = RecordPrinter(
            output,
            template: arguments[template] ?? .valueLine,
            decoder: decoder,
            limit: arguments[count] ?? .max
        )
        printer.search = search
        let names = arguments.all(topics)
        if let group = arguments[shareGroup] {
            var share = ShareConsumption(
                context: context,
                follows: arguments[follow],
                printer: printer
            )
            return try await share.run(group: group, topic: names[0], in: cluster)
        }
        let selection: TopicSelection
        do {
            let indexes = Set(arguments.all(partitions).joined())
            selection = try await .init(
                names: names,
                pattern: matcher,
                indexes: indexes,
                in: cluster
            )
        } catch let error as ClientError
            where error.code == .unknownTopicOrPartition && names.contains("json")
            && arguments[follow]
        {
            // Only a request for that topic can distinguish rpk's `-f json` from a topic's name.
            let remedy = "-f without a % is --follow; for JSON use `--format json`"
            throw CommandError(error.description, remedy: remedy)
        }
        if selection.topics.isEmpty {
            guard arguments[follow] else {
                throw CommandError(
                    "no topic matches the pattern",
                    remedy: "it must match a whole name, as orders.* does; see `chronik topic list`"
                )
            }
            output.note("No topic matches the pattern yet.")
        }
        let bounds = ReadBounds(context: context, cluster: cluster)
        guard let group = arguments[group] else {
            return try await read(selection, bounds, printer)
        }
        var consumption = GroupConsumption(group: group, selection, bounds, printer)
        try await consumption.run()
    }

    /// Reads the selection; while following, new topics and partitions are read from their
    /// beginning.
    private static func read(
        _ selection: TopicSelection,
        _ bounds: ReadBounds,
        _ printer: RecordPrinter
    ) async throws {
        var (selection, printer, cluster) = (selection, printer, bounds.cluster)
        let ranges = try await bounds.ranges(of: selection.partitions)
        let reader = TopicReader(ranges: ranges, readCommitted: bounds.isCommitted, in: cluster)
        let interrupt = bounds.context.interrupt
        // A search says how far it got, however it ends.
        if printer.search != nil { interrupt.handle() }
        defer { printer.search?.summarize(isComplete: reader.isDone) }
        if bounds.follows { await bounds.noteOpenTransactions(in: selection.partitions) }
        while printer.left > 0, bounds.follows || !reader.isDone {
            if interrupt.isRequested { throw CommandError(nil, exitCode: .interrupted) }
            if !bounds.follows { printer.search?.showProgress(of: ranges, at: reader.positions) }
            if reader.isDone { await cluster.loop.sleep(for: .milliseconds(200)) }
            try await printer.printRound(of: reader)
            guard bounds.follows, printer.left > 0, await selection.refresh() else { continue }
            reader.keep(only: Set(selection.partitions))
            let added = selection.partitions.filter { reader.positions[$0] == nil }
            // A partition that has no leader yet is tried again at the next refresh.
            let starts = try? await OffsetLookup(.earliest, in: cluster)
                .results(of: added, retryTimeout: 0)
            reader.add((starts ?? [:]).compactMapValues { try? max(0, $0.get())..<Int64.max })
        }
        if printer.left > 0 { await bounds.noteOpenTransactions(in: selection.partitions) }
    }

    private static func check(_ arguments: ParsedArguments, format: Output.Format) throws {
        let exclusive: [[any Parameter]] = [
            [offset, last, since, shareGroup], [follow, until], [until, shareGroup],
            [partitions, shareGroup], [readCommitted, shareGroup], [group, shareGroup],
            [pattern, shareGroup], [partitions, group],
            // A group would lose the records that a filter leaves out.
            [filter, group], [filter, shareGroup], [conditions, group], [conditions, shareGroup],
        ]
        for options in exclusive {
            let given = options.filter { arguments.contains($0) }.map(\.spec.name)
            guard given.count < 2 else {
                throw CommandError.usage("\(given.joined(separator: " and ")) exclude each other")
            }
        }
        let named = arguments.all(topics).count
        guard named > 0 || arguments.contains(pattern) else {
            let isKcat = arguments.entries.contains {
                $0.spelling == "-t" && !$0.text.contains("%")
            }
            throw CommandError.usage(
                "consume needs a TOPIC or --pattern",
                remedy: isKcat
                    ? "-t is --template here; use `chronik consume TOPIC`"
                    : "see chronik consume --help"
            )
        }
        let given = arguments.entries.last { $0.name == template.spec.name }
        guard given?.spelling != "-f" || arguments[template]?.hasModifier != true else {
            throw CommandError.usage(
                "-f has no modifiers such as %v{hex}",
                remedy: "--format json keeps any bytes, and --template prints the braces as text"
            )
        }
        guard named == 1 || !arguments.contains(shareGroup) else {
            throw CommandError.usage("--share-group takes one topic")
        }
        guard arguments.contains(decode) || !arguments.contains(schemaContext) else {
            throw CommandError.usage("--context needs --decode")
        }
        guard format != .json || !arguments.contains(template) else {
            throw CommandError.usage("--template and --format json exclude each other")
        }
    }
}
