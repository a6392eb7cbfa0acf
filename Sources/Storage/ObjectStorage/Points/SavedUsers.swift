import Bytes
import ClusterMetadata
import Cryptography
import LogStorage

/// The users of a recovery point: encrypted, or only counted if its node had no key.
///
/// It follows the snapshot in the point's metadata object, unless the cluster never had a user:
///
///     users u32 | flag | if set: u32 length and their records, encrypted for the object's key
package struct SavedUsers: Sendable {
    package enum Contents: Sendable, Equatable {
        /// Empty if the cluster had none.
        case records([SecurityRecord])
        /// The node that wrote the point had no key.
        case notSaved
        case needsKey
        case wrongKey
    }

    package private(set) var count = 0
    private var isPresent = false
    private var encrypted: [UInt8]?
    private let context: [UInt8]

    init(_ users: UserTable, key: EncryptionKey?, in object: ObjectName) {
        context = Array(object.key.utf8)
        let records = users.records
        (count, isPresent) = (users.count, !records.isEmpty)
        guard isPresent, let key else { return }
        encrypted = key.encrypt(records.encoded().array, context: context)
    }

    init(from reader: inout ByteReader, in object: ObjectName) throws(MalformedBytes) {
        context = Array(object.key.utf8)
        guard reader.remaining > 0 else { return }
        (count, isPresent) = (Int(try reader.readUInt32()), true)
        encrypted = try ByteSlice?(from: &reader)?.array
        guard reader.remaining == 0 else { throw .trailingBytes(reader.remaining) }
    }

    func write(to writer: inout ByteWriter) {
        guard isPresent else { return }
        writer.write(UInt32(count))
        encrypted.map { ByteSlice($0) }.write(to: &writer)
    }

    /// The object has passed its checksum, so a failure to decrypt means another key.
    package func contents(with key: EncryptionKey?) -> Contents {
        guard let encrypted else { return count == 0 ? .records([]) : .notSaved }
        guard let key else { return .needsKey }
        guard let plaintext = key.decrypt(encrypted, context: context) else { return .wrongKey }
        var reader = ByteReader(ByteSlice(plaintext))
        guard let records = try? [SecurityRecord](from: &reader) else { return .wrongKey }
        return .records(records)
    }
}
