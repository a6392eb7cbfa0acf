import Bytes
import KafkaProtocol
import Security

/// A change of users, ACLs or quotas; it needs ``FeatureLevel/level2``.
package enum SecurityCommand: Sendable, Equatable {
    /// The records of one change take effect together or not at all; each change has an outcome.
    case alter(changes: [[SecurityRecord]], validateOnly: Bool)
    /// Creates a super user, unless a bootstrap file has created one of that name before.
    case bootstrap(user: String, [ScramCredential])
    /// The settings of a node that knows of so many members; needs ``FeatureLevel/level3``.
    case declare(NodePolicy, node: Int32, epoch: Int64, members: Int32)

    /// Why there can be no such command at this level, if so.
    package static func refusal(at level: FeatureLevel) -> MetadataError? {
        guard level < .level2 else { return nil }
        return .init(.invalidRequest, "storing users, ACLs and quotas", needs: .level2, at: level)
    }

    /// Layout: kind u8 (from 1, in the order of the cases) | the case's values.
    func write(to writer: inout ByteWriter) {
        switch self {
        case .alter(let changes, let validateOnly):
            writer.write(UInt8(1))
            writer.write(list: changes) { $0.write($1) }
            writer.write(flag: validateOnly)
        case .bootstrap(let user, let credentials):
            writer.write(UInt8(2))
            writer.write(text: user)
            writer.write(list: credentials) { $0.write($1) }
        case .declare(let policy, let node, let epoch, let members):
            writer.write(UInt8(3))
            policy.write(to: &writer)
            writer.write(node)
            writer.write(epoch)
            writer.write(members)
        }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        switch try reader.read(UInt8.self) {
        case 1:
            self = .alter(
                changes: try reader.readList(elementBytes: 4) { (reader) throws(MalformedBytes) in
                    try reader.readSecurityRecords()
                },
                validateOnly: try reader.readFlag()
            )
        case 2:
            self = .bootstrap(
                user: try reader.readText(),
                try reader.readList(elementBytes: 71) { (reader) throws(MalformedBytes) in
                    try reader.readCredential()
                }
            )
        case 3:
            self = .declare(
                try NodePolicy(from: &reader),
                node: try reader.read(),
                epoch: try reader.read(),
                members: try reader.read()
            )
        case let other: throw .unsupportedVersion(Int16(other))
        }
    }
}
