package import Bytes
import Raft
package import WriteAheadLog

/// An entry's payload, which a worker can read while the log keeps changing.
package enum DetachedPayload: Sendable {
    case memory(ByteSlice)
    case wal(WALPosition)

    /// Reads the payload; may block.
    package func read(from wal: GroupCommitWAL) throws(WALError) -> ByteSlice {
        switch self {
        case .memory(let payload): return payload
        case .wal(let position): return try wal.read(position)
        }
    }
}

extension WALRaftStorage {
    /// The payloads of all normal entries, committed or not, except those only in an entry store.
    package var detachedPayloads: [DetachedPayload] {
        let logged = window.indices.compactMap { index -> DetachedPayload? in
            let slot = window[index]
            guard slot.kind == .normal else { return nil }
            switch slot.residence {
            case .memory: return .memory(ByteSlice(slot.payload))
            case .wal: return slot.position.map { .wal($0) }
            case .store: return nil
            }
        }
        let cached = journalRecords.filter { $0.index > lastIndex.rawValue }
        return logged + cached.map { .memory($0.payload) }
    }
}
