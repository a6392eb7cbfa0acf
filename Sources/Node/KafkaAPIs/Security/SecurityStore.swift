import Bytes
import ClusterMetadata
import ControlPlane
import KafkaProtocol
import Platform
import Security

/// Reads and changes the replicated users, ACLs and quotas for the handlers.
struct SecurityStore {
    /// The records of one item of a request, or why it is invalid.
    typealias Change = Result<[SecurityRecord], MetadataError>

    /// Half of what a call between nodes can carry.
    static let maxCommandBytes = 4 << 20

    let cache: MetadataCache
    let metadata: MetadataService
    let worker: Worker
    let clock: any Clock

    /// Commits the valid changes in one batch, and returns one outcome per change.
    ///
    /// This node's image has them by then.
    func commit(
        _ changes: [Change],
        validateOnly: Bool = false,
        for client: ClientIdentity
    ) async -> [MetadataResult.Outcome] {
        let valid = changes.compactMap { try? $0.get() }
        var decided: ArraySlice<MetadataResult.Outcome>
        do {
            decided = try await write(valid, validateOnly: validateOnly, for: client)[...]
        } catch {
            decided = MetadataChanges.refusal(error, count: valid.count)[...]
        }
        return changes.map { change in
            if case .failure(let error) = change { return error.outcome }
            return decided.removeFirst()
        }
    }

    /// Reads the metadata on a worker, as there may be very many entries.
    ///
    /// The image has every acknowledged change, unless the metadata's leader cannot be reached.
    func read<Value: Sendable>(
        _ body: @escaping @Sendable (MetadataImage) -> Value
    ) async -> Value {
        let image = (try? await metadata.linearizableImage()) ?? cache.image
        return await worker.run { body(image) }
    }

    /// An image with every acknowledged change; like a write, it outlasts a leader election.
    func currentImage() async throws(MetadataError) -> MetadataImage {
        let deadline = clock.monotonic + MetadataService.timeout
        while true {
            do {
                return try await metadata.linearizableImage()
            } catch {
                guard clock.monotonic < deadline else {
                    throw .init(.requestTimedOut, error.message)
                }
                await metadata.loop.sleep(for: MetadataService.pause)
            }
        }
    }

    /// Keeps a command from a leader of an earlier release, which could not read it.
    ///
    /// The level never falls, so only a refusal needs the current image.
    func checkFeatureLevel(
        with refusal: (FeatureLevel) -> MetadataError?
    ) async throws(MetadataError) {
        guard refusal(cache.image.featureLevel) != nil else { return }
        if let error = refusal(try await currentImage().featureLevel) { throw error }
    }

    private func write(
        _ changes: [[SecurityRecord]],
        validateOnly: Bool,
        for client: ClientIdentity
    ) async throws(MetadataError) -> [MetadataResult.Outcome] {
        guard !changes.isEmpty else { return [] }
        try await checkFeatureLevel(with: SecurityCommand.refusal)
        let command = MetadataCommand(
            .security(.alter(changes: changes, validateOnly: validateOnly))
        )
        guard command.encoded().count <= Self.maxCommandBytes else {
            throw .init(
                .policyViolation,
                "the changes take more than \(Self.maxCommandBytes) bytes; split the request"
            )
        }
        let response = try await metadata.write(command, for: client)
        guard case .outcomes(let outcomes) = response, outcomes.count == changes.count else {
            throw response.failure
        }
        return outcomes
    }
}
