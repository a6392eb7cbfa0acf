import Bytes
import Cryptography
import Platform
import Raft
import RaftRuntime

/// The layout of one window's object, in which entries that several followers get stand once.
///
/// An object is a sequence of pieces, and has no header: only the notices describe it. A piece is the
/// entries of one append, each as a u32 length and the payload, encrypted with AES-256-GCM and
/// followed by the tag. Its nonce is its offset, which is unique because each object has its own key.
struct ObjectLayout: Sendable {
    /// Identifies entries, by Raft's log matching property.
    private struct EntryRange: Hashable {
        let group: UInt64
        let term: Term
        let previous: LogIndex
        let count: Int

        init(_ held: GroupAppend) {
            (group, term) = (held.group, held.term)
            (previous, count) = (held.append.previousIndex, held.append.entries.count)
        }
    }

    private var contents: [(entries: [RaftEntry], range: Range<Int>)] = []
    private var ranges: [EntryRange: Range<Int>] = [:]

    var size: Int { contents.last?.range.upperBound ?? 0 }

    /// `appends` has a list per follower.
    init(_ appends: [[GroupAppend]]) {
        var readers: [EntryRange: [Int]] = [:]
        for (follower, list) in appends.enumerated() {
            for held in list { readers[EntryRange(held), default: []].append(follower) }
        }
        // Pieces with the same readers are adjacent, so that a follower reads few ranges.
        let all = appends.joined().map { (held: $0, readers: readers[EntryRange($0)] ?? []) }
        for (held, _) in all.sorted(by: { $0.readers.lexicographicallyPrecedes($1.readers) })
        where ranges[EntryRange(held)] == nil {
            let length = held.append.entries.reduce(GCMCipher.tagBytes) {
                $0 + 4 + $1.payload.count
            }
            let range = size..<size + length
            ranges[EntryRange(held)] = range
            contents.append((held.append.entries, range))
        }
    }

    /// The piece of an append that the layout was made with.
    func piece(of held: GroupAppend) -> ObjectNotice.Piece {
        guard let range = ranges[EntryRange(held)] else {
            preconditionFailure("an append of group \(held.group) is not in its object")
        }
        return ObjectNotice.Piece(
            group: held.group,
            term: held.term.rawValue,
            previousIndex: held.append.previousIndex.rawValue,
            previousTerm: held.append.previousTerm.rawValue,
            commit: held.append.commit.rawValue,
            offset: UInt32(range.lowerBound),
            length: UInt32(range.count)
        )
    }

    /// Builds the object; the cipher makes the only copy of each payload.
    func encrypt(with key: [UInt8]) -> ByteSlice {
        let (object, cipher) = (ByteStorage(capacity: size), GCMCipher(key: key))
        for (entries, range) in contents {
            var output = object.start + range.lowerBound
            func write(_ bytes: UnsafeRawBufferPointer) {
                transform(bytes, into: output, with: cipher)
                output += bytes.count
            }
            cipher.begin(.encrypt, nonce: nonce(at: range.lowerBound))
            for entry in entries {
                withUnsafeBytes(of: UInt32(entry.payload.count).bigEndian, write)
                entry.payload.withUnsafeBytes(write)
            }
            precondition(
                output + GCMCipher.tagBytes == object.start + range.upperBound,
                "the entries of the piece \(range) end at \(output - object.start)"
            )
            cipher.finish(writingTagTo: output)
        }
        return object.slice(0..<size)
    }
}

extension ObjectNotice {
    /// Reading this many bytes too much is quicker than another request.
    private static let maxGapBytes = 1 << 20

    /// The ranges of the object that cover the pieces.
    var ranges: [Range<Int>] {
        var ranges: [Range<Int>] = []
        for range in pieces.map(\.range).sorted(by: { $0.lowerBound < $1.lowerBound })
        where !range.isEmpty {
            if let last = ranges.last, range.lowerBound <= last.upperBound + Self.maxGapBytes {
                ranges[ranges.count - 1] = last.lowerBound..<max(last.upperBound, range.upperBound)
            } else {
                ranges.append(range)
            }
        }
        return ranges
    }
}

/// A follower's pieces of an object, each with the memory for its entries.
///
/// Each has its own, so that an entry in a cache does not retain a whole object. The loop allocates
/// it, like that of a frame: the allocator would not return a worker's while the worker is idle.
struct ReceivedPieces: Sendable {
    private let cipherKey: [UInt8]
    private var pieces: [(piece: ObjectNotice.Piece, bytes: ByteSlice, plaintext: ByteStorage)] = []

    /// `parts` are the bytes of the notice's ranges; `nil` if they lack a piece.
    init?(_ notice: ObjectNotice, parts: [(offset: Int, bytes: ByteSlice)]) {
        cipherKey = notice.cipherKey
        for piece in notice.pieces {
            let range = piece.range
            guard let part = parts.last(where: { $0.offset <= range.lowerBound }),
                case let bytes = part.bytes.dropFirst(range.lowerBound - part.offset).prefix(
                    range.count
                ),
                bytes.count == range.count, range.count >= GCMCipher.tagBytes
            else { return nil }
            pieces.append((piece, bytes, ByteStorage(capacity: range.count - GCMCipher.tagBytes)))
        }
    }

    /// Restores the appends; `nil` if any byte is wrong.
    func decrypt(from leader: ReplicaID, to follower: ReplicaID) -> [GroupMessage]? {
        let cipher = GCMCipher(key: cipherKey)
        var messages: [GroupMessage] = []
        for (piece, bytes, plaintext) in pieces {
            let count = plaintext.capacity
            cipher.begin(.decrypt, nonce: nonce(at: piece.range.lowerBound))
            bytes.prefix(count).withUnsafeBytes {
                transform($0, into: plaintext.start, with: cipher)
            }
            guard isAuthentic(bytes.dropFirst(count), with: cipher),
                let append = try? piece.append(from: plaintext.slice(0..<count))
            else { return nil }
            let term = Term(piece.term)
            let message = Message(from: leader, to: follower, term: term, body: .append(append))
            messages.append(GroupMessage(group: piece.group, message: message))
        }
        return messages
    }

    private func isAuthentic(_ tag: ByteSlice, with cipher: GCMCipher) -> Bool {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .objectNotAuthenticated { return true }
        #endif
        return cipher.finish(expecting: tag.array)
    }
}

extension ObjectNotice.Piece {
    fileprivate func append(from plaintext: ByteSlice) throws(MalformedBytes) -> Message.Append {
        var reader = ByteReader(plaintext)
        var entries: [RaftEntry] = []
        while reader.remaining > 0 {
            let payload = try reader.readSlice(Int(try reader.readUInt32()))
            let index = LogIndex(previousIndex &+ UInt64(entries.count + 1))
            entries.append(RaftEntry(index: index, term: Term(term), payload: RaftPayload(payload)))
        }
        return Message.Append(
            previousIndex: LogIndex(previousIndex),
            previousTerm: Term(previousTerm),
            entries: entries,
            commit: LogIndex(commit)
        )
    }
}

private func nonce(at offset: Int) -> [UInt8] {
    (0..<GCMCipher.nonceBytes).map { UInt8(truncatingIfNeeded: offset >> (8 * $0)) }
}

private func transform(
    _ input: UnsafeRawBufferPointer,
    into output: UnsafeMutableRawPointer,
    with cipher: GCMCipher
) {
    #if CHRONIK_PLANT
    if PlantedMistake.inForce == .objectInClear {
        return UnsafeMutableRawBufferPointer(start: output, count: input.count)
            .copyMemory(from: input)
    }
    #endif
    cipher.update(input, into: output)
}
