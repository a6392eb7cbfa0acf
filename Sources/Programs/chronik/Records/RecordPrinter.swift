import Arguments
import Bytes
import KafkaClient
import KafkaProtocol
import Platform
import SchemaRegistry
import Schemas

/// Prints records by a template or as JSON, up to a number of them.
struct RecordPrinter {
    private static let maxWarnings = 20

    private let output: Output
    private let template: RecordTemplate
    private let decoder: RecordDecoder?
    private let isTerminal: Bool
    private var warnings = 0
    /// The parts that are printed as bytes, until a note has pointed to `--decode`.
    private var watchedParts: [RecordPart]
    private(set) var left: Int
    /// Chooses the records to print; without it, all are.
    var search: RecordSearch?
    /// By partition, the offset after the last record that was printed.
    private(set) var positions: [TopicPartition: Int64] = [:]

    init(_ output: Output, template: RecordTemplate, decoder: RecordDecoder?, limit: Int) {
        self.output = output
        self.template = template
        self.decoder = decoder
        isTerminal = output.terminal.columns(of: .output) != nil
        left = limit
        watchedParts = RecordPart.allCases.filter {
            decoder == nil && (output.format == .json || template.prints($0))
        }
    }

    /// Prints the records of one fetch from each leader; ``positions`` then covers only those.
    mutating func printRound(of reader: TopicReader) async throws {
        positions = [:]
        var failure: (any Error)?
        try await reader.readRound { event in
            switch event {
            case .skipped(let range, let partition):
                let offsets = "\(range.lowerBound) to \(range.upperBound - 1)"
                output.note("Offsets \(offsets) of \(partition) are deleted; reading on.")
            case .records(let records, let partition):
                do { try await print(records, of: partition) } catch { failure = error }
            }
            return left > 0 && failure == nil
        }
        if let failure { throw failure }
    }

    /// Returns the number of records printed; without a search, they are the first ones.
    @discardableResult
    mutating func print(_ records: [Record], of partition: TopicPartition) async throws -> Int {
        let limit = left
        var rest = search == nil ? records.prefix(left) : records[...]
        if search == nil { noteSchemas(in: rest, of: partition.topic) }
        while !rest.isEmpty, left > 0 {
            let outcomes = try await decoder?.decode(rest, of: partition.topic)
            let group = rest.prefix(outcomes?.count ?? rest.count)
            var text: [UInt8] = []
            for (index, record) in group.enumerated() where left > 0 {
                let decoded = outcomes?[index] ?? []
                guard search?.admits(record, of: partition, decoded) != false else { continue }
                if search != nil { noteSchemas(in: [record], of: partition.topic) }
                left -= 1
                if output.format == .json {
                    text += Self.line(record, of: partition, decoded).utf8
                } else {
                    let shown = replacing(decoded, in: record, of: partition)
                    template.render(shown, of: partition, escaping: isTerminal, into: &text)
                }
            }
            if !text.isEmpty { output.write(text) }
            positions[partition] = group.last.map { $0.offset.rawValue + 1 }
            rest = rest.dropFirst(group.count)
        }
        return limit - left
    }

    private mutating func noteSchemas(in records: ArraySlice<Record>, of topic: String) {
        let parts = watchedParts.filter { part in records.contains { $0.namesSchema(in: part) } }
        guard !parts.isEmpty else { return }
        watchedParts = []
        output.note(
            "note: records of \(topic) seem to name a schema, and are printed as bytes; "
                + "--decode \(parts.map(\.rawValue).joined(separator: ",")) prints them as JSON"
        )
    }

    private mutating func replacing(
        _ outcomes: RecordDecoder.Outcomes,
        in record: Record,
        of partition: TopicPartition
    ) -> Record {
        var record = record
        for (part, outcome) in outcomes {
            switch outcome {
            case .decoded(let payload, _, _, _):
                record[part] = ByteSlice(TerminalText.json(text: payload.json))
                guard let warning = payload.warning else { continue }
                warn(of: part, in: record, of: partition, "is decoded, but \(warning)")
            case .failed(let reason):
                warn(of: part, in: record, of: partition, "is shown as bytes: \(reason)")
            }
        }
        return record
    }

    private mutating func warn(
        of part: RecordPart,
        in record: Record,
        of partition: TopicPartition,
        _ predicate: String
    ) {
        warnings += 1
        if warnings <= Self.maxWarnings {
            output.warn(
                "the \(part) at offset \(record.offset.rawValue) of \(partition) \(predicate)"
            )
        } else if warnings == Self.maxWarnings + 1 {
            output.warn("more are shown as bytes or have a warning; --format json has every reason")
        }
    }

    /// The raw bytes stay beside their decoded form, so that `produce` can write them again.
    private static func line(
        _ record: Record,
        of partition: TopicPartition,
        _ outcomes: RecordDecoder.Outcomes
    ) -> String {
        var text = record.json(of: partition).text
        text.unicodeScalars.removeLast()
        for (part, outcome) in outcomes {
            func add(_ suffix: String, _ json: String) { text += ",\"\(part)_\(suffix)\":\(json)" }
            switch outcome {
            case .decoded(let payload, _, let identifier, let context):
                switch identifier {
                case .id(let id): add("schema_id", "\(id)")
                case .guid(let guid): add("schema_guid", "\"\(guid)\"")
                }
                if context != QualifiedSubject.defaultContext {
                    add("schema_context", JSONText.quoted(context))
                }
                if let name = payload.messageName { add("message", JSONText.quoted(name)) }
                if let warning = payload.warning { add("warning", JSONText.quoted(warning)) }
                add("decoded", payload.json)
            case .failed(let reason): add("error", JSONText.quoted(reason))
            }
        }
        return TerminalText.json(text: text) + "}\n"
    }
}
