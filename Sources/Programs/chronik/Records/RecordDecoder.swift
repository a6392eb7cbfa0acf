import Bytes
import KafkaProtocol
import Platform
import Schemas

/// Decodes keys and values by the schemas that they name.
struct RecordDecoder {
    enum Outcome: Sendable {
        case decoded(DecodedPayload, SchemaType, SchemaIdentifier, context: String)
        case failed(reason: String)
    }

    /// The outcomes for one record; a part that is null has none.
    typealias Outcomes = [(part: RecordPart, outcome: Outcome)]

    private typealias Input = Result<(FramedPayload, SchemaCache.Entry), CommandError>

    private struct Job: Sendable {
        let record: Int
        let part: RecordPart
        let input: Input
    }

    /// One call stops after the record that exceeds this output size, since JSON can be far larger.
    private static let outputBytes = 4 << 20
    private static let recordsPerCall = 500

    let parts: [RecordPart]
    let schemas: SchemaCache
    /// The context of all ids; without one, each id is looked up with its topic's subject.
    let context: String?

    /// The outcomes of the first records, at least one.
    ///
    /// It throws if the registry cannot be asked.
    func decode(_ records: ArraySlice<Record>, of topic: String) async throws -> [Outcomes] {
        var jobs: [Job] = []
        let count = min(records.count, Self.recordsPerCall)
        let subjects = parts.map { "\(topic)-\($0)" }
        for (index, record) in records.prefix(count).enumerated() {
            for (part, subject) in zip(parts, subjects) {
                guard let bytes = record[part] else { continue }
                let header = record.headers.last { $0.key == part.schemaHeader }?.value
                let framed = FramedPayload(bytes.array, header: header?.array)
                let input = try await input(framed, subject: subject)
                jobs.append(Job(record: index, part: part, input: input))
            }
        }
        return await schemas.worker.run { [jobs] in
            var (all, bytes, last) = ([Outcomes](repeating: [], count: count), 0, 0)
            for job in jobs {
                if bytes > Self.outputBytes, job.record > last { return Array(all[..<job.record]) }
                let outcome = Self.outcome(of: job)
                if case .decoded(let payload, _, _, _) = outcome {
                    bytes += payload.json.utf8.count
                }
                all[job.record].append((job.part, outcome))
                last = job.record
            }
            return all
        }
    }

    private func input(_ framed: FramedPayload?, subject: String) async throws -> Input {
        guard let framed else { return .failure(CommandError("it names no schema")) }
        let name: SchemaName =
            context.map { SchemaName(framed.identifier, in: $0) }
            ?? .identifier(framed.identifier, subject: subject)
        do {
            return .success((framed, try await schemas.entry(name)))
        } catch let unusable as SchemaCache.Unusable {
            return .failure(unusable.commandError)
        }
    }

    private static func outcome(of job: Job) -> Outcome {
        switch job.input {
        case .failure(let error): return .failed(reason: error.message ?? "")
        case .success(let (framed, entry)):
            let context = entry.registered.context
            do {
                let payload = try entry.schema.decode(framed.payload)
                return .decoded(payload, entry.schema.type, framed.identifier, context: context)
            } catch {
                let name = SchemaName(framed.identifier, in: context)
                return .failed(reason: "it does not fit \(name): \(error)")
            }
        }
    }
}
