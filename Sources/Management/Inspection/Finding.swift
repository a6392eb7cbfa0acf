import KafkaProtocol

/// Something that an inspection found in a data directory.
package struct Finding: Sendable, Equatable {
    package enum Severity: String, Sendable {
        /// A file is damaged or missing, or files are inconsistent.
        case damage
        /// Needs no repair: it was left by a crash, or does not belong to the node.
        case note
    }

    package let severity: Severity
    /// The path of a file or a directory.
    package let path: String
    package let partition: TopicPartition?
    package let offsets: Range<Offset>?
    package let message: String
    /// Whether it is about a file that the node did not write.
    package private(set) var isForeignFile = false

    init(
        _ severity: Severity,
        _ path: String,
        _ message: String,
        partition: TopicPartition? = nil,
        offsets: Range<Offset>? = nil
    ) {
        self.severity = severity
        self.path = path
        self.message = message
        self.partition = partition
        self.offsets = offsets
    }

    static func foreignFile(_ path: String) -> Self {
        var finding = Self(.note, path, "not a file of the node")
        finding.isForeignFile = true
        return finding
    }
}

/// Records that a repair cannot bring back.
package enum Loss: Sendable, Equatable {
    case offsets(TopicPartition, Range<Offset>)
    /// Any records from this offset on; there may have been none.
    case unknownEnd(TopicPartition, from: Offset)
    /// Records in the WAL whose topic the metadata no longer names.
    case unknownPartition(raftGroup: UInt64, Range<Offset>)

    /// Whether the record may be among the lost ones.
    package func covers(_ offset: Offset, of partition: TopicPartition) -> Bool {
        switch self {
        case .offsets(let id, let offsets): id == partition && offsets.contains(offset)
        case .unknownEnd(let id, let first): id == partition && offset >= first
        case .unknownPartition: false
        }
    }
}

/// Why a directory cannot be inspected or repaired at all.
package struct InspectionError: Error, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}
