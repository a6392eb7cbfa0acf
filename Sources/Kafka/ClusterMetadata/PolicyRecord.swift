import Bytes
import Security

/// One change of a ``PolicyState``; it needs ``FeatureLevel/level3``.
///
/// Layout, in the fields of `MetadataFields.swift`: kind u8 (from 1, in the order of the cases), then
///
///     cluster: list of protections u8 | list of super users text | allows everyone flag
///              | list of (retention default u8 | value text)
///     node:    id i32 | what it wants, as for the cluster | list of waived protections u8
package enum PolicyRecord: Equatable, Sendable {
    case cluster(ClusterPolicy)
    case node(Int32, NodePolicy)

    func write(to writer: inout ByteWriter) {
        switch self {
        case .cluster(let policy):
            writer.write(UInt8(1))
            policy.write(to: &writer)
        case .node(let id, let policy):
            writer.write(UInt8(2))
            writer.write(id)
            policy.write(to: &writer)
        }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        switch try reader.read(UInt8.self) {
        case 1: self = .cluster(try ClusterPolicy(from: &reader))
        case 2: self = .node(try reader.read(), try NodePolicy(from: &reader))
        case let other: throw .unsupportedVersion(Int16(other))
        }
    }
}

extension ClusterPolicy {
    fileprivate func write(to writer: inout ByteWriter) {
        writer.write(protections: protections)
        writer.write(list: exemptions.superUsers.map(\.description).sorted()) { $0.write(text: $1) }
        writer.write(flag: exemptions.allowsEveryone)
        writer.write(list: retention.sorted { $0.key.rawValue < $1.key.rawValue }) {
            $0.write($1.key.rawValue)
            $0.write(text: $1.value)
        }
    }

    fileprivate init(from reader: inout ByteReader) throws(MalformedBytes) {
        self.init()
        protections = try reader.readProtections()
        let users = try reader.readList(elementBytes: 3) { (reader) throws(MalformedBytes) in
            try reader.readPrincipal()
        }
        exemptions.superUsers = Set(users)
        exemptions.allowsEveryone = try reader.readFlag()
        let defaults = try reader.readList(elementBytes: 3) { (reader) throws(MalformedBytes) in
            (try reader.readCase(of: RetentionDefault.self), try reader.readText())
        }
        retention = Dictionary(defaults) { first, _ in first }
    }
}

extension NodePolicy {
    /// Without the values that the nodes of a lower feature level could not read.
    package func limited(to level: FeatureLevel) -> NodePolicy {
        var policy = self
        policy.wanted.retention = wanted.retention.filter { $0.key.level <= level }
        return policy
    }

    func write(to writer: inout ByteWriter) {
        wanted.write(to: &writer)
        writer.write(protections: waived)
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        self.init()
        wanted = try ClusterPolicy(from: &reader)
        waived = try reader.readProtections()
    }
}

extension ByteWriter {
    fileprivate mutating func write(protections: Set<Protection>) {
        write(list: protections.map(\.rawValue).sorted()) { $0.write($1) }
    }
}

extension ByteReader {
    fileprivate mutating func readProtections() throws(MalformedBytes) -> Set<Protection> {
        let list = try readList(elementBytes: 1) { (reader) throws(MalformedBytes) in
            try reader.readCase(of: Protection.self)
        }
        return Set(list)
    }

    mutating func readCase<Case: RawRepresentable<UInt8>>(
        of type: Case.Type
    ) throws(MalformedBytes) -> Case {
        let raw: UInt8 = try read()
        guard let known = Case(rawValue: raw) else { throw .unsupportedVersion(Int16(raw)) }
        return known
    }
}
