import ClusterMetadata
import KafkaProtocol
import Platform
import Registry
import SchemaRegistry
import Schemas
import TableRows

/// Finds the schemas of one table's records.
///
/// Only a registry that is current can say that a schema does not exist; otherwise the table waits.
struct TableSchemas {
    /// How long a mirror of `_schemas` may take to copy a schema after the first record that names it.
    private static let mirrorDelay = Nanoseconds.seconds(60)

    private let registry: RegistryService
    /// The ends of the partitions when an unknown schema was first met on a mirror, and that time.
    private var firstMiss: (ends: [Offset], time: MonotonicTime)?

    init(_ registry: RegistryService) { self.registry = registry }

    func values(for mode: TableSettings.Mode, of topic: String) async throws -> RowWriter.Values {
        guard case .latestSchema(let named, let messageName) = mode else {
            return mode == .schemaIDPrefix ? .schemaIDPrefix : .raw
        }
        try requireRegistry()
        let subject = named ?? RecordPart.value.subject(of: topic)
        do {
            let found = try await registry.schema(
                version: nil,
                of: subject,
                as: .init(tableOf: topic)
            )
            return .latest(.found(found.schema), messageName: messageName)
        } catch  where error.kind == .forbidden {
            throw TableFailure(
                "under ACLs it cannot use the subject \(subject.quotedInput); register the schema as"
                    + " \(RecordPart.value.subject(of: topic)), and name no subject in iceberg.mode"
            )
        } catch {
            throw TableFailure("it needs the latest schema of \(subject.quotedInput): \(error)")
        }
    }

    /// `ends` has the end of each partition when the round began.
    mutating func lookup(
        _ identifier: SchemaIdentifier,
        namedAt offset: Offset,
        in partition: Int32,
        of topic: String,
        ends: [Offset]
    ) async throws -> SchemaLookup {
        try requireRegistry()
        let subject = RecordPart.value.subject(of: topic)
        do {
            let found = try await registry.schema(
                identifier,
                subject: subject,
                as: .init(tableOf: topic)
            )
            return .found(found.schema)
        } catch {
            guard error.status < 500 else {
                throw TableFailure("the schema registry cannot be read: \(error)")
            }
            guard error.kind != .forbidden else {
                return .missing(reason: "the schema is not the topic's; register it as \(subject)")
            }
            guard !registry.isMirrored || hasWaited(for: offset, in: partition, ends: ends) else {
                throw TableFailure("a record names a schema that the link has not copied yet")
            }
            return .missing(reason: error.message)
        }
    }

    private func requireRegistry() throws {
        guard !registry.isEnabled else { return }
        throw TableFailure(
            "its records need the schema registry, which is off; set schema.registry.addr, or"
                + " set iceberg.mode=key_value"
        )
    }

    /// One wait covers all records that existed when it began, however many ids they name.
    private mutating func hasWaited(for offset: Offset, in partition: Int32, ends: [Offset]) -> Bool
    {
        let now = registry.loop.clock.monotonic
        guard let (known, time) = firstMiss, known.indices.contains(Int(partition)),
            offset < known[Int(partition)]
        else {
            if firstMiss.map({ now - $0.time >= 2 * Self.mirrorDelay }) ?? true {
                firstMiss = (ends, now)
            }
            return false
        }
        return now - time >= Self.mirrorDelay
    }
}
