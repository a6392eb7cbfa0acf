import ClusterMetadata
import LogStorage
import Platform
import Synchronization

/// Decides whether this node's cluster may write and delete under its prefix (docs/decisions/0069).
///
/// The claim distinguishes clusters, and the generation distinguishes a cluster from copies of its
/// directories. A fresh copy looks like a restart, so a restarted node raises the generation and
/// then deletes nothing for a while. Meanwhile an original that still runs raises the generation
/// again, with a new fence.
package final class PrefixOwnership: RemoteStoreStatus {
    /// Which of the objects that its cluster does not need a node may delete.
    package enum DeletionScope: Sendable {
        /// None, because the cluster may be a fresh copy that the original has not noticed yet.
        case nothing
        /// Only those that its recovery points account for, because it may be a copy of a cluster
        /// that continued uploading and is down for now.
        case accountedFor
        case everything
    }

    /// The state of the prefix as one check found it.
    package struct Standing: Sendable {
        package let claim: BucketClaim
        let listing: OwnerListing
        /// `nil` if the prefix has no generation of this cluster.
        fileprivate let newest: BucketGeneration?
        fileprivate var known: BucketGenerations?

        /// Whether the cluster was restored, and has not taken the prefix over.
        package var isProvisional: Bool { !listing.owners.contains(claim.incarnation) }

        /// The keys of all generations but the last two, which stay so that a non-atomic listing
        /// finds one.
        var obsoleteKeys: [String] {
            listing.generationNumbers(of: claim).dropLast(2).map {
                OwnerListing.generationKey($0, of: claim)
            }
        }

        fileprivate var foreign: BucketGeneration? {
            newest.flatMap { known?.all.contains($0) == true ? nil : $0 }
        }
    }

    private enum Raise { case tentative, fencing, byOperator }

    private struct State {
        var generator: SeededGenerator
        var claim: BucketClaim?
        var log: (any GenerationLog)?
        var hasRestarted = false
        /// The claim and generation that were last read; these objects never change.
        var read: (claimKey: String, generation: BucketGeneration?)?
        /// When this process first raised the generation.
        var heldSince: MonotonicTime?
        var isConfirmed = false
        var failure: ObjectStoreError?
    }

    /// The limit on the steps of one check or raise, which other nodes' steps may force to repeat.
    private static let maxSteps = 16

    /// How long another cluster must be inactive to count as gone.
    package let inactivityTimeout: Nanoseconds
    let clock: any Clock
    private let store: RetryingStore
    private let state: Mutex<State>

    init(
        _ store: RetryingStore,
        inactivityTimeout: Nanoseconds,
        clock: any Clock,
        generator: SeededGenerator
    ) {
        self.store = store
        self.inactivityTimeout = inactivityTimeout
        self.clock = clock
        state = Mutex(State(generator: generator))
    }

    /// `hasRestarted`: the node began with an existing data directory, which may be a copy.
    package func connect(_ log: any GenerationLog, hasRestarted: Bool) {
        state.withLock { ($0.log, $0.hasRestarted) = (log, hasRestarted) }
    }

    func adopt(_ claim: BucketClaim) {
        state.withLock {
            if $0.claim?.written != claim.written { ($0.read, $0.isConfirmed) = (nil, false) }
            $0.claim = claim
        }
    }

    var claim: BucketClaim? { state.withLock { $0.claim } }

    var failure: ObjectStoreError? { state.withLock { $0.failure } }

    /// Whether the last check that got a response from the store found the prefix to be the
    /// cluster's.
    package var isConfirmed: Bool { state.withLock { $0.isConfirmed } }

    package var hasRaised: Bool { state.withLock { $0.heldSince != nil } }

    private var probation: Nanoseconds { min(.seconds(30), inactivityTimeout / 2) }

    /// A running cluster must check this often to notice a copy before the copy deletes anything.
    package var checkInterval: Nanoseconds { probation / 3 }

    package var deletionScope: DeletionScope {
        let now = clock.monotonic
        let held = state.withLock {
            $0.hasRestarted ? now - ($0.heldSince ?? now) : Nanoseconds.max
        }
        return held < probation ? .nothing : held < inactivityTimeout ? .accountedFor : .everything
    }

    // MARK: Operations

    /// Returns only if the cluster was allowed to write under the prefix at some time during this
    /// call.
    @discardableResult
    package func confirm() async throws(ObjectStoreError) -> Standing {
        try await recording { () async throws(ObjectStoreError) in
            let standing = try await inspect()
            return standing.foreign == nil ? standing : try await raise(.fencing, from: standing)
        }
    }

    /// Like ``confirm()``, but always reads the claim, because local records are deleted on this
    /// result.
    func confirmAfterWrite() async throws(ObjectStoreError) {
        let standing = try await confirm()
        _ = try await recording { () async throws(ObjectStoreError) in
            let objects = OwnerObjects(store: store, claim: standing.claim)
            // Without a generation, the check has just read the claim.
            if standing.newest != nil, let key = objects.claimKey(in: standing.listing) {
                try await objects.checkToken(at: key)
            }
            return standing
        }
    }

    /// Writes a new generation, which all earlier copies of the directories lack.
    @discardableResult
    package func raise() async throws(ObjectStoreError) -> (Standing, DeletionScope) {
        let scope = deletionScope
        let standing = try await recording { () async throws(ObjectStoreError) in
            try await raise(scope == .nothing ? .tentative : .fencing, from: inspect())
        }
        return (standing, scope)
    }

    /// Fences every earlier cluster and every copy of this one.
    ///
    /// It refuses a prefix that lacks the cluster's claim, or that a later cluster owns.
    package func takeOver() async throws(ObjectStoreError) {
        let standing = try await raise(.byOperator, from: inspect(for: .byOperator))
        if standing.isProvisional {
            let objects = OwnerObjects(store: store, claim: standing.claim)
            // Release 0.2.0 looks only for the number after its own.
            for number in Set([standing.listing.owner + 1, standing.claim.incarnation]).sorted() {
                try await objects.writeOwner(number)
            }
        }
        guard try await !confirm().isProvisional else { throw contended }
    }

    func record(_ error: ObjectStoreError?) {
        if error?.reason == .notOwner { CoverageMark.ownershipDenied.hit() }
        state.withLock {
            guard $0.claim != nil else { return }
            $0.failure = error
            // An outage or a full store says nothing about the store's content.
            guard error?.isTransient != true, error?.reason != .noSpace else { return }
            $0.isConfirmed = error == nil
        }
    }

    private func recording(
        _ body: () async throws(ObjectStoreError) -> Standing
    ) async throws(ObjectStoreError) -> Standing {
        do {
            let standing = try await body()
            record(nil)
            return standing
        } catch {
            record(error)
            throw error
        }
    }

    private var contended: ObjectStoreError {
        store.error(.unavailable, Bucket.ownersPrefix, "the objects keep changing; try again")
    }

    // MARK: Checking

    /// Reads the prefix, and throws unless it has the claim; a generation that it reports as
    /// foreign is certainly foreign.
    private func inspect(for kind: Raise? = nil) async throws(ObjectStoreError) -> Standing {
        let log = state.withLock { $0.log }
        for _ in 0..<Self.maxSteps {
            let before = log?.applied
            guard var standing = try await readPrefix() else { continue }
            standing.known = before
            // Recovery points without any generation mean a copy of the prefix from before feature
            // level 3.
            if kind != .byOperator, standing.newest == nil, let written = before?.written,
                try await !RecoveryPoint.list(in: store).isEmpty
            {
                throw OwnerObjects(store: store, claim: standing.claim)
                    .mismatch(BucketGeneration(number: 0, token: 0, fence: 0), own: written.number)
            }
            guard standing.foreign != nil else { return standing }
            try await log?.catchUp()
            standing.known = log?.applied
            if standing.foreign == nil || standing.known == before { return standing }
        }
        throw contended
    }

    /// `nil` if the prefix must be listed again.
    private func readPrefix() async throws(ObjectStoreError) -> Standing? {
        let (claim, read) = state.withLock { ($0.claim, $0.read) }
        guard let claim else {
            throw store.error(.notOwner, "", "the cluster has not claimed the prefix yet")
        }
        let objects = OwnerObjects(store: store, claim: claim)
        let listing = try await OwnerListing(of: store)
        try objects.checkNoSuccessor(in: listing)
        guard let key = objects.claimKey(in: listing) else {
            guard !claim.isWritten, read == nil else { throw objects.wrongPrefix }
            try await objects.writeClaim(after: listing)
            CoverageMark.prefixClaimed.hit()
            return nil
        }
        let number = listing.generationNumbers(of: claim).last
        var newest = read?.generation.flatMap { $0.number == number ? $0 : nil }
        // Skip this request only for a generation that was confirmed before: a new one may have
        // been written just as another cluster's volume was mounted.
        if newest == nil || !isConfirmed || key != read?.claimKey {
            try await objects.checkToken(at: key)
        }
        if let number, newest == nil || !isConfirmed {
            newest = try await objects.generation(number)
            if newest == nil { return nil }
        }
        state.withLock { [newest] in
            if $0.claim?.written == claim.written { $0.read = (key, newest) }
        }
        return Standing(claim: claim, listing: listing, newest: newest, known: nil)
    }

    // MARK: Raising

    /// Commits the intended generation, writes it, and commits that it is written; any node can
    /// finish another's raise.
    private func raise(
        _ kind: Raise,
        from first: Standing
    ) async throws(ObjectStoreError) -> Standing {
        var standing = first
        var own: BucketGeneration?
        for _ in 0..<Self.maxSteps {
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .bucketGenerationIgnored, standing.foreign != nil {
                return hold(standing)
            }
            #endif
            if kind != .byOperator { try checkMayRaise(standing) }
            guard let log = state.withLock({ $0.log }), var known = standing.known else {
                return hold(standing)
            }
            let newest = standing.newest?.number ?? 0
            if let intended = known.intended, intended == standing.newest {
                try await log.replace(known, with: BucketGenerations(written: intended))
                known = BucketGenerations(written: intended)
            }
            if standing.foreign == nil {
                if let own, newest >= own.number { return hold(standing) }
                // Another node has already raised the generation above the foreign one.
                if first.foreign != nil, kind != .byOperator { return standing }
            }
            if known.intended?.number ?? 0 <= newest {
                var next = known
                next.intended = generation(
                    after: max(newest, known.written?.number ?? 0),
                    fence: kind == .tentative && standing.foreign == nil
                        ? known.written?.fence ?? 0 : nil
                )
                try await log.replace(known, with: next)
                known.intended = next.intended.flatMap {
                    log.applied?.all.contains($0) == true ? $0 : nil
                }
                own = known.intended
            }
            if let intended = known.intended {
                try await OwnerObjects(store: store, claim: standing.claim).write(intended)
            }
            standing = try await inspect(for: kind)
        }
        throw contended
    }

    /// Only a process that held the prefix before a copy appeared may override the copy's
    /// generation.
    private func checkMayRaise(_ standing: Standing) throws(ObjectStoreError) {
        guard let foreign = standing.foreign else { return }
        let own = standing.known?.written?.number ?? 0
        let isTentative = standing.known?.all.contains { $0.fence == foreign.fence } ?? true
        guard hasRaised, isTentative, foreign.number > own else {
            throw OwnerObjects(store: store, claim: standing.claim).mismatch(foreign, own: own)
        }
    }

    /// Creates the next generation; without a fence to carry over, its own token is the new fence.
    private func generation(after number: UInt64, fence: UInt64?) -> BucketGeneration {
        let token = state.withLock { $0.generator.next() }
        return BucketGeneration(number: number &+ 1, token: token, fence: fence ?? token)
    }

    private func hold(_ standing: Standing) -> Standing {
        let now = clock.monotonic
        state.withLock { $0.heldSince = $0.heldSince ?? now }
        return standing
    }
}
