import Admin
import Bytes
import KafkaClient
import KafkaProtocol
import KafkaWire
import NodeClient
import Platform
import RecordText
import Registry
import SchemaRegistry
import Schemas

/// Writes fetched records as the JSON of a response.
///
/// A key or a value that does not decode is written in Base64, with the reason beside it. So it
/// neither blocks its partition nor looks like a tombstone.
final class RecordRenderer: @unchecked Sendable {
    // Unchecked: one task uses it, in turns with the worker.

    /// What a route adds to the records.
    protocol Frame: Sendable {
        /// Whether a record has its timestamp and headers, which Confluent's consumers do not expect.
        static var hasDetails: Bool { get }

        /// Writes what comes before a record's members; false leaves the record out.
        mutating func open(
            _ record: Record,
            of partition: TopicPartition,
            in output: inout [UInt8]
        ) -> Bool
        mutating func close(in output: inout [UInt8])
        /// Forgets the record that was last opened, which does not fit the response.
        mutating func takeBack()
    }

    /// Whether records may be left for a later request.
    enum Urgency {
        case mayWait
        /// They are locked, and each further delivery brings them nearer to their limit.
        case locked
    }

    private struct SchemaName: Hashable {
        let identifier: SchemaIdentifier
        let subject: String
    }

    private static let maxSchemas = 64
    private static let reservationStep = 16 << 10
    private static let limits = {
        var limits = SchemaLimits.standard
        (limits.payloadBytes, limits.outputBytes) = (
            ProxyLimits.responseBytes, ProxyLimits.responseBytes
        )
        return limits
    }()

    let format: RecordFormat
    private(set) var output: [UInt8] = []
    private(set) var count = 0
    private let call: ProxyCall
    private let maxBytes: Int
    private let urgency: Urgency
    private var reserved = 0
    private var last: (partition: TopicPartition, next: Int64)?
    private var schemas: [SchemaName: Result<ResolvedSchema, ProxyError>] = [:]
    private var tokens = JSONTokens(JSONTokens.Rules(listedDepth: 1, isStrict: true))

    /// The first record is written whatever its size.
    init(_ format: RecordFormat, maxBytes: Int, _ urgency: Urgency = .mayWait, for call: ProxyCall)
    {
        (self.format, self.maxBytes, self.urgency, self.call) = (format, maxBytes, urgency, call)
    }

    var text: String { String(decoding: output, as: UTF8.self) }

    /// The offset after the last record that was written of a partition, if it is the latest one.
    func resumption(of partition: TopicPartition) -> Int64? {
        last?.partition == partition ? last?.next : nil
    }

    /// Appends records up to the limits, and returns the offset of the first one that is left.
    func append<F: Frame>(
        _ fetched: FetchedRecords,
        of partition: TopicPartition,
        in frame: inout F
    ) async throws -> Int64 {
        var progress = Progress(fetched: fetched, frame: frame)
        defer { frame = progress.frame }
        while true {
            progress = try await call.work { [progress] in try self.advance(progress, partition) }
            guard let name = progress.wanted.take() else { break }
            do {
                let caller = RegistryCaller(identity: call.caller.identity)
                schemas[name] = .success(
                    try await call.registry.schema(
                        name.identifier,
                        subject: name.subject,
                        as: caller
                    )
                )
            } catch {
                let error = ProxyError(error)
                // These say nothing about the record, which would decode later or for another user.
                if urgency == .mayWait, error.isTransient || error.code == .forbidden {
                    throw error
                }
                schemas[name] = .failure(error)
            }
        }
        return progress.records.first?.offset.rawValue ?? progress.fetched.position
    }

    private struct Progress<F: Frame>: @unchecked Sendable {
        var fetched: FetchedRecords
        var frame: F
        var records: ArraySlice<Record> = []
        /// The worker cannot wait for the registry, so it returns for this lookup.
        var wanted: SchemaName?
    }

    private func advance<F: Frame>(
        _ earlier: Progress<F>,
        _ partition: TopicPartition
    ) throws -> Progress<F> {
        var progress = earlier
        while true {
            guard let record = progress.records.first else {
                guard let batch = try progress.fetched.next() else { return progress }
                progress.records = batch[...]
                continue
            }
            let names = [RecordPart.key, .value].lazy.compactMap {
                self.schemaName($0, of: record, partition.topic)
            }
            if format.schemaType != nil, let name = names.first(where: { schemas[$0] == nil }) {
                if schemas.count < Self.maxSchemas || count == 0 || urgency == .locked {
                    progress.wanted = name
                }
                return progress
            }
            let mark = output.count
            if progress.frame.open(record, of: partition, in: &output) {
                write(record, of: partition, hasDetails: F.hasDetails)
                progress.frame.close(in: &output)
                guard count == 0 || output.count <= maxBytes, reserveOutput() || urgency == .locked
                else {
                    output.removeLast(output.count - mark)
                    progress.frame.takeBack()
                    if count == 0 { throw ProxyError.noMemory }
                    return progress
                }
                (count, last) = (count + 1, (partition, record.offset.rawValue + 1))
            }
            progress.records.removeFirst()
        }
    }

    private func reserveOutput() -> Bool {
        guard output.count > reserved else { return true }
        let step = output.count - reserved + Self.reservationStep
        // The response's text is a second copy.
        guard call.exchange.reserve(2 * step) else { return false }
        reserved += step
        return true
    }

    private func write(_ record: Record, of partition: TopicPartition, hasDetails: Bool) {
        output += "\"topic\":\"\(partition.topic)\"".utf8
        write(.key, of: record, partition.topic)
        write(.value, of: record, partition.topic)
        output += ",\"partition\":\(partition.partition),\"offset\":\(record.offset.rawValue)".utf8
        guard hasDetails else { return }
        let headers = record.headers.map {
            JSONValue.object([
                "name": .string($0.key.wireText),
                "value": .optional($0.value.map { Base64.standard.encode($0.array) }),
            ])
        }
        output +=
            ",\"timestamp\":\(record.timestamp),\"headers\":\(JSONValue.array(headers).text)".utf8
    }

    private func write(_ part: RecordPart, of record: Record, _ topic: String) {
        output += (part == .key ? ",\"key\":" : ",\"value\":").utf8
        guard let bytes = part == .key ? record.key : record.value else {
            return output += "null".utf8
        }
        let failure = format == .binary ? nil : writeDecoded(bytes, part, of: record, topic)
        guard format == .binary || failure != nil else { return }
        output += "\"\(Base64.standard.encode(bytes.array))\"".utf8
        if let failure {
            output +=
                ",\"\(part.rawValue)_error\":\(JSONValue.string("in Base64, because \(failure)").text)"
                .utf8
        }
    }

    /// Returns why the bytes do not decode, if they do not.
    private func writeDecoded(
        _ bytes: ByteSlice,
        _ part: RecordPart,
        of record: Record,
        _ topic: String
    ) -> String? {
        switch format {
        case .json:
            guard (try? bytes.withUnsafeBytes { try tokens.read($0) }) != nil else {
                return "it is not JSON"
            }
            JSONTokens.compact(bytes[tokens.all[0].range]).withUnsafeBytes { output += $0 }
        case .string:
            guard let text = bytes.withUnsafeBytes({ String(validating: $0, as: UTF8.self) }) else {
                return "it is not UTF-8"
            }
            output += JSONValue.string(text).text.utf8
        case .binary, .avro, .protobuf, .jsonschema:
            guard let name = schemaName(part, of: record, topic), let found = schemas[name],
                let framed = FramedPayload(
                    bytes.array,
                    header: schemaHeader(part, of: record)?.array
                )
            else { return "it names no schema" }
            do {
                output += try found.get().schema.decode(
                    framed.payload,
                    spelling: .complete,
                    limits: Self.limits
                ).json
                    .utf8
            } catch {
                return (error as? SchemaError)?.description ?? ProxyError(error).message
            }
        }
        return nil
    }

    private func schemaHeader(_ part: RecordPart, of record: Record) -> ByteSlice? {
        record.headers.last { $0.key == part.schemaHeader }?.value
    }

    private func schemaName(_ part: RecordPart, of record: Record, _ topic: String) -> SchemaName? {
        guard let bytes = part == .key ? record.key : record.value,
            let identifier = (schemaHeader(part, of: record) ?? bytes).withUnsafeBytes({
                SchemaIdentifier(prefixOf: $0)
            })
        else { return nil }
        return SchemaName(identifier: identifier, subject: part.subject(of: topic))
    }
}

extension RecordRenderer.Frame {
    static var hasDetails: Bool { true }

    /// The items of a JSON list, without its brackets.
    mutating func open(
        _ record: Record,
        of partition: TopicPartition,
        in output: inout [UInt8]
    ) -> Bool {
        output += (output.isEmpty ? "{" : ",{").utf8
        return true
    }

    mutating func close(in output: inout [UInt8]) { output.append(UInt8(ascii: "}")) }

    mutating func takeBack() {}
}
