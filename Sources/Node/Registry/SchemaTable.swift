import ClusterMetadata
import KafkaProtocol
import Partitions
import SchemaRegistry
import Schemas
import Synchronization

/// The schemas that the records of validated topics may name, for all loops to read.
package final class SchemaTable: SchemaValidating {
    private struct Source {
        weak var follower: RegistryFollower?
    }

    /// The key or the value of a batch's records.
    private struct Part {
        let subject: SchemaAdmission.Subject
        let topic: String
        let context: String
        /// The last schema that was found.
        ///
        /// Most batches have one schema, and so take the lock once.
        var known: SchemaIdentifier?

        init?(
            _ strategy: SubjectNameStrategy?,
            own: SchemaAdmission.Subject,
            topic: String,
            context: String
        ) {
            self.context = context
            switch strategy {
            case nil: return nil
            case .topic: (subject, self.topic) = (own, topic)
            case .record: (subject, self.topic) = (.record, "")
            case .topicRecord: (subject, self.topic) = (.topicRecord, topic)
            }
        }
    }

    /// The number of versions that allow each admission.
    private let counts = Mutex<[SchemaAdmission: Int]>([:])
    private let aliases = Mutex<[String: String]>([:])
    private let source = Mutex(Source())

    package init() {}

    func connect(_ follower: RegistryFollower) { source.withLock { $0.follower = follower } }

    func removeAll() { _ = counts.withLock { exchange(&$0, with: [:]) } }

    func apply(_ changes: [(admission: SchemaAdmission, count: Int)], aliases: [String: String]) {
        _ = self.aliases.withLock { exchange(&$0, with: aliases) }
        // One at a time, since loops wait for the lock; additions first, so that none is missed.
        for (admission, change) in changes.filter({ $0.count > 0 })
            + changes.filter({ $0.count < 0 })
        {
            counts.withLock {
                let count = $0[admission, default: 0] + change
                precondition(count >= 0, "\(count) versions admit \(admission)")
                $0[admission] = count > 0 ? count : nil
            }
        }
    }

    package func catchUp(for validation: SchemaValidation?) async -> Bool {
        guard let follower = source.withLock({ $0.follower }) else { return false }
        guard await follower.catchUp() == nil else { return false }
        // Only the parsed schema has its record's name.
        let strategies = [validation?.key, validation?.value]
        guard strategies.contains(where: { $0 ?? .topic != .topic }) else { return true }
        return await follower.index()
    }

    package func violation(
        of validation: SchemaValidation,
        in records: UnsafeRawBufferPointer,
        count: Int32,
        topic: String
    ) -> InvalidBatch? {
        var key = Part(validation.key, own: .topicKey, topic: topic, context: validation.context)
        var value = Part(
            validation.value,
            own: .topicValue,
            topic: topic,
            context: validation.context
        )
        var walker = RecordWalker(records)
        var (rejected, first) = ([RejectedRecord](), "")
        for index in 0..<max(0, count) where rejected.count < RejectedRecord.limit {
            var (keyHeader, valueHeader): (Range<Int>?, Range<Int>?) = (nil, nil)
            let entry = try? walker.next { name, content in
                if records[name].elementsEqual(FramedPayload.valueHeader.utf8) {
                    valueHeader = content
                } else if records[name].elementsEqual(FramedPayload.keyHeader.utf8) {
                    keyHeader = content
                }
            }
            guard let entry else { return .record(index: index, "it cannot be read") }
            let keyPasses = admits(entry.key, header: keyHeader, in: records, as: &key)
            if keyPasses, admits(entry.value, header: valueHeader, in: records, as: &value) {
                continue
            }
            if rejected.isEmpty {
                let range = keyPasses ? valueHeader ?? entry.value : keyHeader ?? entry.key
                first = Self.describe(
                    range.flatMap { SchemaIdentifier(prefixOf: records[$0]) },
                    in: keyPasses ? "value" : "key",
                    of: index,
                    context: validation.context
                )
            }
            rejected.append(RejectedRecord(index: index, reason: nil))
        }
        return rejected.isEmpty ? nil : .rejected(rejected, first: first)
    }

    @inline(__always)
    private func admits(
        _ data: Range<Int>?,
        header: Range<Int>?,
        in records: UnsafeRawBufferPointer,
        as part: inout Part?
    ) -> Bool {
        guard part != nil, let data else { return true }
        let range = header ?? data
        let identifier: SchemaIdentifier?
        // The usual framing, without a call into another module.
        if range.count >= 5, records[range.lowerBound] == 0 {
            let raw = records.loadUnaligned(fromByteOffset: range.lowerBound + 1, as: Int32.self)
            if case .id(Int32(bigEndian: raw))? = part?.known { return true }
            identifier = .id(Int32(bigEndian: raw))
        } else {
            identifier = SchemaIdentifier(prefixOf: records[range])
        }
        guard let identifier, let own = part else { return false }
        if identifier == own.known { return true }
        let admission = SchemaAdmission(
            own.subject,
            topic: own.topic,
            context: own.context,
            identifier
        )
        if counts.withLock({ $0[admission] == nil }) {
            guard let target = aliases.withLock({ admission.following($0) }),
                counts.withLock({ $0[target] != nil })
            else { return false }
        }
        part?.known = identifier
        return true
    }

    private static func describe(
        _ named: SchemaIdentifier?,
        in part: String,
        of index: Int32,
        context: String
    )
        -> String
    {
        let place = context == QualifiedSubject.defaultContext ? "" : " in the context \(context)"
        let unregistered = "which is not registered under the topic's subject" + place
        let failure =
            switch named {
            case nil: "names no schema"
            case .id(let id): "names the schema \(id), \(unregistered)"
            case .guid(let guid): "names the schema \(guid), \(unregistered)"
            }
        return "the \(part) of record \(index) \(failure) (confluent.\(part).schema.validation)"
    }
}
