import Foundation
import Raft
import RaftRuntime

/// A whole log as JSON.
struct LogFile: Codable, Sendable {
    private struct Entry: Codable {
        let term: UInt64
        let isConfiguration: Bool
        let payload: Data
    }

    private static let name = "log.json"

    private let term: UInt64
    private let vote: UInt64?
    private let commit: UInt64
    private let baseIndex: UInt64
    private let baseTerm: UInt64
    private let voters: [UInt64]
    private let outgoingVoters: [UInt64]
    private let learners: [UInt64]
    private let learnersNext: [UInt64]
    private let autoLeave: Bool
    private let entries: [Entry]

    init(_ log: MemoryLogStorage) throws {
        term = log.hardState.term.rawValue
        vote = log.hardState.vote?.rawValue
        commit = log.hardState.commit.rawValue
        baseIndex = log.base.index.rawValue
        baseTerm = log.base.term.rawValue
        let membership = log.base.membership
        voters = membership.voters.map(\.rawValue)
        outgoingVoters = membership.outgoingVoters.map(\.rawValue)
        learners = membership.learners.map(\.rawValue)
        learnersNext = membership.learnersNext.map(\.rawValue)
        autoLeave = membership.autoLeave
        entries = try log.entries(in: log.firstIndex..<log.lastIndex + 1, maxBytes: .max).map {
            Entry(
                term: $0.term.rawValue,
                isConfiguration: $0.kind == .configuration,
                payload: Data($0.payload.bytes)
            )
        }
    }

    func restore(into log: MemoryLogStorage) {
        let membership = Membership(
            voters: voters.map(ReplicaID.init),
            outgoingVoters: outgoingVoters.map(ReplicaID.init),
            learners: learners.map(ReplicaID.init),
            learnersNext: learnersNext.map(ReplicaID.init),
            autoLeave: autoLeave
        )
        let base = LogIndex(baseIndex)
        log.reset(to: SnapshotMetadata(index: base, term: Term(baseTerm), membership: membership))
        for entry in entries {
            let restored = RaftEntry(
                index: log.lastIndex + 1,
                term: Term(entry.term),
                kind: entry.isConfiguration ? .configuration : .normal,
                payload: RaftPayload(copying: Array(entry.payload))
            )
            log.append([restored])
        }
        log.setHardState(
            HardState(term: Term(term), vote: vote.map(ReplicaID.init), commit: LogIndex(commit))
        )
    }

    static func read(from folder: URL) throws -> LogFile? {
        let file = folder.appending(path: name)
        guard FileManager.default.fileExists(atPath: file.path) else { return nil }
        return try JSONDecoder().decode(LogFile.self, from: Data(contentsOf: file))
    }

    /// A crash leaves the old file or the new one.
    func write(to folder: URL) throws {
        let next = folder.appending(path: Self.name + ".tmp")
        try JSONEncoder().encode(self).write(to: next)
        try Self.sync(next)
        try Self.check(rename(next.path, folder.appending(path: Self.name).path))
        try Self.sync(folder)
    }

    private static func sync(_ file: URL) throws {
        let descriptor = open(file.path, O_RDONLY)
        try check(descriptor)
        defer { close(descriptor) }
        try check(fsync(descriptor))
    }

    private static func check(_ status: Int32) throws {
        if status < 0 { throw POSIXError(POSIXErrorCode(rawValue: errno) ?? .EIO) }
    }
}
