import Arguments
import Compression
import KafkaProtocol
import Platform

/// Turns arguments into settings.
enum BenchCommandLine {
    enum Result {
        case run(BenchSettings)
        case help(String)
    }

    private static let program = CommandSpec(
        "chronik-bench",
        "Measures any broker that speaks Kafka's protocol, and the parts this one is made of.",
        details: """
            With --rate, latency is measured from the moment a request was meant to leave, so that
            waiting behind a slow one counts. Exit code: 0 when every record was acknowledged or
            consumed, 1 when not, 64 for a wrong command line.
            """,
        subcommands: BenchMode.allCases.map { mode in
            CommandSpec(
                mode.rawValue,
                mode.summary,
                parameters: BenchOption.table.filter { $0.modes.contains(mode) }.map(\.spec)
            )
        }
    )

    static func parse(_ words: [String]) throws(BenchError) -> Result {
        let arguments: ParsedArguments
        do {
            switch try Program(program, values: .anyWord).parse(words) {
            case .print(let text): return .help(text)
            case .run(let parsed): arguments = parsed
            }
        } catch {
            throw .usage(error.description)
        }
        var settings = BenchSettings()
        settings.mode = arguments.command.first.flatMap(BenchMode.init) ?? settings.mode
        for option in BenchOption.table { option.apply(arguments, &settings) }
        if settings.mode == .keyed { settings.isIdempotent = true }
        if BenchOption.cleanup.allSatisfy({ arguments.contains($0.spec) }) {
            throw .usage("give only one of --delete-topics and --keep-topics")
        }
        try check(settings)
        return .run(settings)
    }

    private static func check(_ settings: BenchSettings) throws(BenchError) {
        let least = ProduceTemplate.markerBytes
        if settings.measuresEndToEnd && settings.recordBytes < least {
            throw .usage(
                "--record-bytes is \(settings.recordBytes); \(settings.mode.rawValue) writes the "
                    + "time of departure into the record, which takes at least \(least)"
            )
        }
        if settings.mode == .consume && settings.consumerGroups == 0 {
            throw .usage("consume needs --consumer-groups of at least 1")
        }
        if settings.isOrderedByKey && settings.keys == nil {
            throw .usage("--order-by-key needs --keys: records without a key have no order")
        }
        if settings.isIdempotent && settings.acks != -1 {
            throw .usage("--idempotent needs --acks all")
        }
        if settings.isIdempotent && settings.inFlight > 5 {
            let subject = settings.mode == .keyed ? "keyed" : "--idempotent"
            throw .usage("\(subject) allows at most --in-flight 5, as many as a broker remembers")
        }
        let batch = settings.effectiveRecordsPerRequest * (settings.recordBytes + 9)
        if settings.compression != .none && batch > RecordDecoder.maxRecordBytes {
            let most = ByteSize.text(RecordDecoder.maxRecordBytes)
            throw .usage("a compressed batch holds at most \(most); lower --batch-bytes")
        }
        if batch > 1 << 30 {
            throw .usage("a request of \(ByteSize.text(batch)) is larger than any broker takes")
        }
    }
}
