import Bytes
import Raft

/// The payload of a WAL record that holds a group's state apart from its entries.
///
/// Layout, with big-endian integers:
///
///     version u8 (3; from feature level 4 on, 4 if the cache mark is set)
///     vote u64 (0: none) | commit u64
///     base index u64 | base term u64
///     last index u64 | last term u64: the end of the log when the record was written
///     abstention: reason u8 (0: none) | until term u64 | votes for u64 (0: nobody)
///     the end of the log in an earlier incarnation: term u64 | index u64
///     voters | outgoing voters | learners | learners next: each a u16 count and u64 ids
///     leaves the joint configuration automatically: u8
///     with a cache mark: journal u64 | run u64; release 0.4.0 omits and ignores them
///
/// The term is in the record's header. A group's last state record supersedes the earlier ones.
struct GroupStateRecord: Equatable {
    private static let version: UInt8 = 3
    private static let markedVersion: UInt8 = 4
    /// The size without the ids: three u8, ten u64 and four u16.
    private static let fixedBytes = 3 + 10 * 8 + 4 * 2

    var hardState: HardState
    var base: SnapshotMetadata
    var last: LogIndex
    var lastTerm: Term
    var abstention: Abstention?
    var earlierEnd: LogPosition
    /// Entries after `last` may have been acknowledged without a sync.
    var cacheMark: CacheMark?

    func encoded() -> ByteSlice {
        var block: ByteStorage?
        return encoded(reusing: &block)
    }

    /// Encodes into `block`, or into a new one if that is too small or a slice still uses it.
    ///
    /// Nearly every append carries a state record, for the commit index.
    func encoded(reusing block: inout ByteStorage?) -> ByteSlice {
        let membership = base.membership
        let idCount =
            membership.voters.count + membership.outgoingVoters.count + membership.learners.count
            + membership.learnersNext.count
        let size = Self.fixedBytes + 8 * idCount + (cacheMark == nil ? 0 : 16)
        if !isKnownUniquelyReferenced(&block) || block?.capacity ?? 0 < size { block = nil }
        let storage = block ?? ByteStorage(capacity: size)
        block = storage
        var end = 0
        func write<T: FixedWidthInteger & BitwiseCopyable>(_ value: T) {
            precondition(end + MemoryLayout<T>.size <= size, "a state record over \(size) bytes")
            storage.start.storeBytes(of: value.bigEndian, toByteOffset: end, as: T.self)
            end += MemoryLayout<T>.size
        }
        func write(ids: [ReplicaID]) {
            write(UInt16(ids.count))
            for id in ids { write(id.rawValue) }
        }
        write(cacheMark == nil ? Self.version : Self.markedVersion)
        write(hardState.vote?.rawValue ?? 0)
        write(hardState.commit.rawValue)
        write(base.index.rawValue)
        write(base.term.rawValue)
        write(last.rawValue)
        write(lastTerm.rawValue)
        write(abstention?.reason.rawValue ?? 0)
        write(abstention?.until.rawValue ?? 0)
        write(abstention?.votesFor?.rawValue ?? 0)
        write(earlierEnd.term.rawValue)
        write(earlierEnd.index.rawValue)
        write(ids: membership.voters)
        write(ids: membership.outgoingVoters)
        write(ids: membership.learners)
        write(ids: membership.learnersNext)
        write(UInt8(membership.autoLeave ? 1 : 0))
        if case .journal(let id, let run) = cacheMark {
            write(id)
            write(run)
        }
        return storage.slice(0..<end)
    }

    init(
        hardState: HardState,
        base: SnapshotMetadata,
        last: LogIndex,
        lastTerm: Term,
        abstention: Abstention? = nil,
        earlierEnd: LogPosition = .zero,
        cacheMark: CacheMark? = nil
    ) {
        self.hardState = hardState
        self.base = base
        self.last = last
        self.lastTerm = lastTerm
        self.abstention = abstention
        self.earlierEnd = earlierEnd
        self.cacheMark = cacheMark
    }

    init(decoding slice: ByteSlice, term: UInt64) throws(MalformedBytes) {
        var reader = ByteReader(slice)
        let version: UInt8 = try reader.read()
        guard (2...Self.markedVersion).contains(version) else {
            throw .unsupportedVersion(Int16(version))
        }
        let vote: UInt64 = try reader.read()
        let commit = try LogIndex(stored: reader.read())
        let baseIndex = try LogIndex(stored: reader.read())
        let baseTerm: UInt64 = try reader.read()
        last = try LogIndex(stored: reader.read())
        lastTerm = Term(try reader.read())
        let reason: UInt8 = try reader.read()
        let until: UInt64 = try reader.read()
        // Version 2 has no field for the replica that an abstainer votes for.
        let choice: UInt64 = version > 2 ? try reader.read() : 0
        abstention = Abstention.Reason(rawValue: reason).map {
            Abstention(
                until: Term(until),
                reason: $0,
                votesFor: choice == 0 ? nil : ReplicaID(choice)
            )
        }
        guard reason == 0 || abstention != nil else { throw .invalidLength(Int64(reason)) }
        let earlierTerm = Term(try reader.read())
        earlierEnd = LogPosition(term: earlierTerm, index: LogIndex(try reader.read()))
        let voters = try Self.readIDs(&reader)
        let outgoing = try Self.readIDs(&reader)
        let learners = try Self.readIDs(&reader)
        let learnersNext = try Self.readIDs(&reader)
        let autoLeave: UInt8 = try reader.read()
        if version == Self.markedVersion {
            cacheMark =
                reader.remaining == 0
                ? .memory : .journal(id: try reader.read(), run: try reader.read())
        }
        hardState = HardState(
            term: Term(term),
            vote: vote == 0 ? nil : ReplicaID(vote),
            commit: commit
        )
        base = SnapshotMetadata(
            index: baseIndex,
            term: Term(baseTerm),
            membership: Membership(
                voters: voters,
                outgoingVoters: outgoing,
                learners: learners,
                learnersNext: learnersNext,
                autoLeave: autoLeave == 1
            )
        )
    }

    private static func readIDs(_ reader: inout ByteReader) throws(MalformedBytes) -> [ReplicaID] {
        let count: UInt16 = try reader.read()
        var ids: [ReplicaID] = []
        for _ in 0..<count { ids.append(ReplicaID(try reader.read())) }
        return ids
    }
}

extension LogIndex {
    /// Rejects an index so high that later additions could overflow.
    init(stored value: UInt64) throws(MalformedBytes) {
        guard value < 1 << 63 else { throw .invalidLength(Int64(clamping: value)) }
        self.init(value)
    }
}
