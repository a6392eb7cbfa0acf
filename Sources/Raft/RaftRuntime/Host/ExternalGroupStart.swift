import Platform
import Raft

/// Checks a program's storage before a replica starts on it, and initializes a new storage.
///
/// The storage is synced before the host's directory marks the group as known, and the replica
/// starts after both steps. So a known group with an empty storage has lost votes or entries, and
/// after a crash between the two steps the group can be created again.
struct ExternalGroupStart: Sendable {
    let id: UInt64
    let storage: ExternalLogStorage
    let files: HostFiles
    let worker: Worker

    func prepare(_ origin: HostedGroups.Origin) async throws(RaftHostError) {
        switch origin {
        case .new(let voters): try await initialize(voters: voters)
        case .joining: try await initialize(voters: nil)
        case .known:
            guard await storage.loop.run({ storage.isEmpty }) else {
                // A killed process may leave changes that are readable but not durable. The replica
                // treats everything that it finds as durable, and acknowledges it without another
                // sync.
                return try await sync { storage.sync($0) }
            }
            throw .groupLost(
                id,
                "its storage is empty, so its votes and entries are gone; open it with the storage it"
                    + " had, or remove the replica from the group and join under a new node id"
            )
        }
    }

    private func initialize(voters: [ReplicaID]?) async throws(RaftHostError) {
        guard await storage.loop.run({ storage.isUnused }) else {
            throw .invalidConfiguration("the storage of the new group \(id) is not empty")
        }
        try await sync { storage.initialize(voters: voters, $0) }
        let marked = await worker.run {
            Result { () throws(RaftHostError) in try files.markExternal(id) }
        }
        try marked.get()
    }

    /// Runs `begin` on the storage's loop, and waits for the sync that it starts.
    private func sync(
        _ begin: @escaping @Sendable (_ done: @escaping (Result<Void, any Error>) -> Void) -> Void
    ) async throws(RaftHostError) {
        let synced: Result<Void, any Error> = await withUnsafeContinuation { continuation in
            storage.loop.execute { begin { continuation.resume(returning: $0) } }
        }
        if case .failure(let error) = synced {
            throw .storage("the storage of group \(id) could not be written: \(error)")
        }
    }
}
