import Bytes
import KafkaProtocol

/// An entry of a partition's Raft log that changes a ``FeatureSection``.
package protocol FeatureCommand: Sendable {
    /// The entry's first byte; not 0, with which a batch begins.
    static var tag: UInt8 { get }

    init(from reader: inout ByteReader) throws(MalformedBytes)
    func write(to out: inout ByteWriter)
}

extension FeatureCommand {
    package var entry: ByteSlice {
        var out = ByteWriter(capacity: 64)
        out.write(Self.tag)
        write(to: &out)
        return out.finishContiguous()
    }

    /// `nil` for another feature's entry, and for a malformed one.
    fileprivate init?(entry: ByteSlice) {
        var reader = ByteReader(entry)
        guard (try? reader.read(UInt8.self)) == Self.tag, let command = try? Self(from: &reader),
            reader.remaining == 0
        else { return nil }
        self = command
    }
}

/// State that a feature keeps in a partition, which only its committed commands change.
///
/// Checkpoints, snapshots and recovery points have it as of their Raft entry, so no command is
/// applied twice.
package protocol FeatureSection: Sendable {
    associatedtype Command: FeatureCommand

    /// The section's tag in a checkpoint, which must differ from every ``CheckpointSections/Tag``.
    static var tag: UInt16 { get }
    /// Whether a recovery point keeps it for a partition that has no record in the bucket.
    static var outlivesRecords: Bool { get }

    /// The state before the first command.
    init()
    init(decoding bytes: ByteSlice) throws(MalformedBytes)
    /// `nil` before the first command: older releases read a checkpoint without the section.
    func encoded() -> ByteSlice?

    mutating func apply(_ command: Command, producers: inout ProducerTable)
    /// Forgets the offsets from `end` on, which a repaired log will assign again.
    mutating func truncate(at end: Offset)
}

extension FeatureSection {
    package static func takes(_ entry: ByteSlice) -> Bool { Command(entry: entry) != nil }

    fileprivate mutating func apply(entry: ByteSlice, producers: inout ProducerTable) -> Bool {
        guard let command = Command(entry: entry) else { return false }
        apply(command, producers: &producers)
        return true
    }
}

/// The sections of a checkpoint that belong to features.
///
/// They stay encoded until ``open(_:)`` supplies their types. A section with an unknown tag is kept
/// unchanged.
package struct FeatureSections: Sendable, Equatable {
    private var stored: [UInt16: ByteSlice] = [:]
    private var opened: [any FeatureSection] = []

    package init() {}

    init(stored: [UInt16: ByteSlice]) { self.stored = stored }

    package static func == (left: Self, right: Self) -> Bool { left.encoded() == right.encoded() }

    package subscript<Section: FeatureSection>(_: Section.Type) -> Section {
        for case let section as Section in opened { return section }
        return Section()
    }

    /// Decodes the sections of these types; call it again after the whole value is replaced.
    package mutating func open(_ types: [any FeatureSection.Type]) throws(MalformedBytes) {
        for known in types where !opened.contains(where: { type(of: $0) == known }) {
            if let bytes = stored[known.tag] {
                opened.append(try known.init(decoding: bytes))
                stored[known.tag] = nil
            } else {
                opened.append(known.init())
            }
        }
    }

    /// Applies a feature's command.
    ///
    /// - Returns: False if the entry is not a command of an open section.
    package mutating func apply(_ entry: ByteSlice, producers: inout ProducerTable) -> Bool {
        opened.indices.contains { opened[$0].apply(entry: entry, producers: &producers) }
    }

    package mutating func truncate(at end: Offset) {
        for index in opened.indices { opened[index].truncate(at: end) }
    }

    mutating func forgetRecords() {
        stored = [:]
        opened.removeAll { !type(of: $0).outlivesRecords }
    }

    func encoded() -> [UInt16: ByteSlice] {
        opened.reduce(into: stored) { $0[type(of: $1).tag] = $1.encoded() }
    }
}
