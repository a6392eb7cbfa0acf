import Bytes
import ClusterMetadata
import NodeCore

#if CHRONIK_PLANT
import Platform
#endif

/// The states that a data directory has been in.
///
/// The generation rises while the directory is written to. Each start begins a branch with a random
/// id, so two copies that continue from one state differ even at equal generations.
package struct Lineage: Sendable, Equatable {
    package struct Position: Sendable, Equatable {
        let branch: UInt64
        package var generation: UInt64
    }

    static let maxBranches = 32
    /// More generations than a directory reaches in a century.
    private static let leap: UInt64 = 1 << 32
    /// Leaves space for a leap, whatever value is read from disk or from a peer.
    private static let maxGeneration: UInt64 = 1 << 62

    /// Every state up to this generation counts as an ancestor.
    private var floor: UInt64 = 0
    /// Where each branch ends, the oldest first.
    private var branches: [Position] = []

    package var current: Position { branches.last ?? Position(branch: 0, generation: floor) }

    /// Whether the directory has been in that state.
    func includes(_ seen: Position) -> Bool {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .lineageIgnored {
            return seen.generation <= current.generation
        }
        #endif
        return seen.generation <= floor
            || branches.contains { $0.branch == seen.branch && $0.generation >= seen.generation }
    }

    /// A process starts on the directory.
    ///
    /// A branch that never advanced is kept. Since only a witnessed state advances, restarting a
    /// refused copy cannot push the point where it forked below the floor.
    mutating func start(branch: UInt64) {
        let before = branches.dropLast().last?.generation ?? floor
        guard branches.isEmpty || current.generation > before + 1 else { return }
        branches.append(Position(branch: branch, generation: current.generation + 1))
        if branches.count > Self.maxBranches { floor = branches.removeFirst().generation }
    }

    /// Call it only after a peer has witnessed ``current``.
    mutating func advance() {
        if !branches.isEmpty { branches[branches.count - 1].generation += 1 }
    }

    /// Claims all lost states as ancestors, `seen` among them; the replicas must abstain for it.
    mutating func supersede(_ seen: Position) {
        floor = max(current.generation, seen.generation) + Self.leap
        branches = []
    }
}

extension Lineage: BinaryCodable {
    package static let layout = Layout.constant(Self())
        .then(\.floor, as: generation)
        .then(\.branches)
        .require(
            { $0.branches.count <= maxBranches },
            else: { .invalidLength(Int64($0.branches.count)) }
        )

    fileprivate static let generation = UInt64.layout.require(
        { $0 <= maxGeneration },
        else: { _ in .invalidLength(-1) }
    )
}

extension Lineage.Position: BinaryCodable {
    package static let layout = Layout(
        Self.init,
        fields: Field(\.branch),
        Field(\.generation, as: Lineage.generation)
    )
}
