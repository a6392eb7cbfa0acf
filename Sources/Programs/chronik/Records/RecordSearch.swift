import Arguments
import Bytes
import KafkaProtocol
import Platform
import RecordText
import Schemas

/// `chronik consume` with a filter: chooses the records to print, and says what it has looked at.
struct RecordSearch {
    private var filter: RecordFilter
    private var (searched, found) = (0, 0)
    /// The records that might match although they are left out.
    private var doubts: [RecordFilter.Doubt: Int] = [:]
    private let output: Output

    /// `nil` without a filter.
    init?(_ context: CommandContext) throws(CommandError) {
        let options = [ConsumeCommand.filter, ConsumeCommand.conditions]
        if let repeated = options.first(where: { context.arguments.all($0).count > 1 }) {
            throw .usage(
                "\(repeated.spec.name) is given twice",
                remedy: "join conditions in one --where, as in 'value ~ a and value ~ b'"
            )
        }
        let given = options.map { context.arguments[$0] ?? "" }
        do {
            guard let filter = try RecordFilter(text: given[0], conditions: given[1]) else {
                return nil
            }
            (self.filter, output) = (filter, context.output)
        } catch {
            throw .usage(error.message)
        }
    }

    mutating func admits(
        _ record: Record,
        of partition: TopicPartition,
        _ outcomes: RecordDecoder.Outcomes
    ) -> Bool {
        func shown(_ part: RecordPart) -> ShownPart {
            for case (part, .decoded(let payload, let type, _, _)) in outcomes {
                return ShownPart(record[part], .schema(payload, type))
            }
            // A 1 and 16 more bytes may be a schema's GUID.
            let isFramed =
                record.namesSchema(in: part)
                || record[part].map { $0.count > 16 && $0[0] == 1 } == true
            return ShownPart(record[part], isFramed ? .failed : .none)
        }
        searched += 1
        let verdict = filter.test(key: shown(.key), value: shown(.value)) { visit in
            for var header in record.headers {
                let value = header.value
                header.key.withUTF8 { visit(UnsafeRawBufferPointer($0), value) }
            }
        }
        switch verdict {
        case .matches:
            found += 1
            return true
        case .differs: return false
        case .unknown(let doubt):
            // Said at once, since a search that follows has no end.
            if doubts[doubt] == nil {
                let place = "offset \(record.offset.rawValue) of \(partition)"
                output.warn("\(place) \(doubt.rawValue)\(Self.hint(doubt))")
            }
            doubts[doubt, default: 0] += 1
            return false
        }
    }

    private static func hint(_ doubt: RecordFilter.Doubt) -> String {
        doubt == .notDecoded ? "; --decode key,value decodes what has a registered schema" : ""
    }

    func showProgress(of ranges: [TopicPartition: Range<Int64>], at: [TopicPartition: Int64]) {
        var (done, total): (Int64, Int64) = (0, 0)
        for (partition, range) in ranges {
            done &+= (at[partition] ?? range.lowerBound) &- range.lowerBound
            total &+= range.upperBound &- range.lowerBound
        }
        output.progress("\(found) found in \(counted(searched, "record"))", done: done, of: total)
    }

    func summarize(isComplete: Bool) {
        let unknown = doubts.values.reduce(0, +)
        output.note(
            "Found \(found) of \(counted(searched, "record"))"
                + (isComplete ? "" : ", and stopped before the end")
                + (unknown == 0 ? "." : "; \(unknown) could not be searched fully, and may match.")
        )
    }
}
