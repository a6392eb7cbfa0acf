import Platform

/// The kinds of faults that a run may have.
package struct ClusterFaults: OptionSet, Sendable, Hashable {
    package let rawValue: Int

    package init(rawValue: Int) { self.rawValue = rawValue }

    /// Network routes with added latency.
    package static let clogs = ClusterFaults(rawValue: 1 << 0)
    /// Connections that break, in the middle of a frame.
    package static let resets = ClusterFaults(rawValue: 1 << 1)
    /// Hosts that do not reach each other.
    package static let partitions = ClusterFaults(rawValue: 1 << 2)
    /// Hosts of which one reaches the other, but not back.
    package static let oneWay = ClusterFaults(rawValue: 1 << 3)
    /// Processes that are paused for a while.
    package static let pauses = ClusterFaults(rawValue: 1 << 4)
    /// Processes that end at any moment.
    package static let kills = ClusterFaults(rawValue: 1 << 5)
    /// Machines that lose their power, with torn and lost writes.
    package static let powerCuts = ClusterFaults(rawValue: 1 << 6)
    /// All machines lose their power at once.
    package static let blackouts = ClusterFaults(rawValue: 1 << 7)
    /// Nodes that are stopped and started as an operator would.
    package static let restarts = ClusterFaults(rawValue: 1 << 8)
    /// An fdatasync that fails.
    package static let syncErrors = ClusterFaults(rawValue: 1 << 9)
    /// A disk without free space, for a while.
    package static let fullDisks = ClusterFaults(rawValue: 1 << 10)
    /// A part of the log of a node that is down: flipped, lost, or written to another place.
    package static let damage = ClusterFaults(rawValue: 1 << 11)
    /// A node whose data directory is gone.
    package static let wipes = ClusterFaults(rawValue: 1 << 12)
    /// A node that starts empty and replaces its disk by itself; implies `wipes`.
    package static let emptyDisks = ClusterFaults(rawValue: 1 << 48)
    /// Of two replicas, one is wiped and the other damaged; only if requested by name.
    package static let damagedSurvivors = ClusterFaults(rawValue: 1 << 49)
    /// Wall clocks that jump.
    package static let clocks = ClusterFaults(rawValue: 1 << 13)
    /// Faults timed to rare events: a vote, an election won, a snapshot installed.
    package static let targeted = ClusterFaults(rawValue: 1 << 14)
    /// Network routes that lose packets, which must be retransmitted.
    package static let losses = ClusterFaults(rawValue: 1 << 15)
    /// Network routes with little bandwidth.
    package static let slowLinks = ClusterFaults(rawValue: 1 << 46)
    /// Disks with few bytes and operations per second, so that writes queue.
    package static let slowDisks = ClusterFaults(rawValue: 1 << 52)
    /// Clocks that run fast or slow.
    package static let drift = ClusterFaults(rawValue: 1 << 16)
    /// Files that cannot be read, for a while.
    package static let readErrors = ClusterFaults(rawValue: 1 << 17)
    /// Nodes that begin at the initial feature level and restart with another.
    package static let upgrades = ClusterFaults(rawValue: 1 << 18)
    /// One node of a secured cluster that restarts with weaker security settings.
    package static let unequalSettings = ClusterFaults(rawValue: 1 << 44)
    /// One node that restarts with settings by which it would delete too much.
    package static let wrongSettings = ClusterFaults(rawValue: 1 << 50)
    /// One node whose wall clock is off by days or years, also across restarts.
    package static let wrongClock = ClusterFaults(rawValue: 1 << 51)
    static let wrongNode: ClusterFaults = [.wrongSettings, .wrongClock]
    /// Segments that are flipped, cut or deleted.
    package static let segmentDamage = ClusterFaults(rawValue: 1 << 19)
    /// Offset and time indexes that are flipped, cut or deleted.
    package static let indexDamage = ClusterFaults(rawValue: 1 << 20)
    /// Checkpoints and `partition.metadata` files that are flipped, cut or deleted.
    package static let checkpointDamage = ClusterFaults(rawValue: 1 << 21)
    /// A node's newest WAL file that is flipped, cut or deleted.
    package static let newestWAL = ClusterFaults(rawValue: 1 << 22)
    /// Nodes that end in the middle of writing the files of partitions.
    package static let tornFlushes = ClusterFaults(rawValue: 1 << 23)
    /// A node that is started on the disk of an earlier cluster with the same settings.
    package static let foreignDisks = ClusterFaults(rawValue: 1 << 31)
    /// A node that is started on another node's disk.
    package static let swappedDisks = ClusterFaults(rawValue: 1 << 32)
    /// A node that goes on from an old copy of its disk.
    package static let oldDisks = ClusterFaults(rawValue: 1 << 33)
    /// A copy of a node that runs beside it.
    package static let clonedDisks = ClusterFaults(rawValue: 1 << 34)
    /// An empty node that runs under a member's id.
    package static let duplicateIDs = ClusterFaults(rawValue: 1 << 35)
    static let diskMistakes: ClusterFaults = [
        .foreignDisks, .swappedDisks, .oldDisks, .clonedDisks, .duplicateIDs,
    ]
    /// An object store whose requests take up to seconds.
    package static let slowStore = ClusterFaults(rawValue: 1 << 24)
    /// Requests to the store that fail before, after or long before they take effect.
    package static let flakyStore = ClusterFaults(rawValue: 1 << 25)
    /// A store that is down or full, or refuses the credentials.
    package static let storeOutages = ClusterFaults(rawValue: 1 << 26)
    /// Objects that are read with a flipped bit, or not found.
    package static let objectDamage = ClusterFaults(rawValue: 1 << 27)
    /// Objects with records that are missing from the bucket, until they are put back.
    package static let lostObjects = ClusterFaults(rawValue: 1 << 42)
    /// A cluster that is given up, and restored from its bucket on other machines.
    package static let restores = ClusterFaults(rawValue: 1 << 28)
    /// An empty mount point or another cluster's bucket in the place of the bucket, for a while.
    package static let wrongBucket = ClusterFaults(rawValue: 1 << 38)
    /// Copies of all disks that start beside the cluster, on its bucket.
    package static let clonedClusters = ClusterFaults(rawValue: 1 << 39)
    /// A restore that is tried out beside the cluster.
    package static let rehearsals = ClusterFaults(rawValue: 1 << 40)
    /// Nodes that end or flush while a segment holds batches that were written directly.
    package static let interruptedWrites = ClusterFaults(rawValue: 1 << 29)
    /// An extra node that repeatedly joins and is removed; only if requested by name.
    package static let membership = ClusterFaults(rawValue: 1 << 30)

    /// The faults that need an object store.
    package static let ofStore: ClusterFaults = [
        .slowStore, .flakyStore, .storeOutages, .objectDamage, .lostObjects, .restores,
        .wrongBucket, .clonedClusters, .rehearsals,
    ]
    /// The faults that a run of two linked clusters may have.
    package static let ofLink: ClusterFaults = [
        .clogs, .slowLinks, .losses, .resets, .partitions, .oneWay, .pauses, .kills, .restarts,
        .powerCuts, .blackouts, .fullDisks, .tornFlushes, .clocks, .drift, .targeted,
    ]
    /// The faults that destroy a copy, and so need other nodes.
    static let needingPeers: ClusterFaults = [
        .damage, .newestWAL, .wipes, .segmentDamage, .checkpointDamage, .readErrors, .emptyDisks,
        .damagedSurvivors,
    ]

    package static let all: ClusterFaults = [
        .diskMistakes,
        .unequalSettings, .wrongNode,
        .slowLinks, .slowDisks,
        .clogs, .resets, .partitions, .oneWay, .pauses, .kills, .powerCuts, .blackouts, .restarts,
        .emptyDisks,
        .syncErrors, .fullDisks, .damage, .wipes, .clocks, .targeted, .losses, .drift, .readErrors,
        .upgrades, .segmentDamage, .indexDamage, .checkpointDamage, .newestWAL, .tornFlushes,
        .interruptedWrites, .ofStore,
    ]

    package static let names: [(name: String, fault: ClusterFaults)] = [
        ("clogs", .clogs), ("resets", .resets), ("partitions", .partitions),
        ("one-way", .oneWay), ("pauses", .pauses), ("kills", .kills),
        ("power-cuts", .powerCuts), ("blackouts", .blackouts), ("restarts", .restarts),
        ("sync-errors", .syncErrors), ("full-disks", .fullDisks), ("damage", .damage),
        ("wipes", .wipes), ("clocks", .clocks), ("targeted", .targeted),
        ("slow-links", .slowLinks), ("slow-disks", .slowDisks),
        ("empty-disks", .emptyDisks), ("damaged-survivors", .damagedSurvivors),
        ("losses", .losses), ("drift", .drift), ("read-errors", .readErrors),
        ("unequal-settings", .unequalSettings),
        ("wrong-settings", .wrongSettings), ("wrong-clock", .wrongClock),
        ("upgrades", .upgrades), ("segment-damage", .segmentDamage),
        ("index-damage", .indexDamage), ("checkpoint-damage", .checkpointDamage),
        ("foreign-disks", .foreignDisks), ("swapped-disks", .swappedDisks),
        ("old-disks", .oldDisks), ("cloned-disks", .clonedDisks), ("duplicate-ids", .duplicateIDs),
        ("newest-wal", .newestWAL), ("torn-flushes", .tornFlushes),
        ("interrupted-writes", .interruptedWrites),
        ("lost-objects", .lostObjects),
        ("wrong-bucket", .wrongBucket), ("cloned-clusters", .clonedClusters),
        ("rehearsals", .rehearsals),
        ("slow-store", .slowStore), ("flaky-store", .flakyStore), ("store-outages", .storeOutages),
        ("object-damage", .objectDamage), ("restores", .restores), ("membership", .membership),
    ]

    /// Parses `all`, `none`, or names with commas between them.
    package init?(_ text: String) {
        switch text {
        case "all": self = .all
        case "none": self = []
        default:
            self = []
            for word in text.split(separator: ",", omittingEmptySubsequences: false) {
                // The released name of the targeted faults is still accepted.
                let name = word == "upsets" ? "targeted" : word
                guard let found = Self.names.first(where: { $0.name == name }) else { return nil }
                insert(found.fault)
            }
        }
    }

    package var text: String {
        if isEmpty { return "none" }
        if self == .all { return "all" }
        return Self.names.filter { contains($0.fault) }.map(\.name).joined(separator: ",")
    }

    /// Adds `wipes` if a fault that implies it is present.
    var withImplied: ClusterFaults {
        isDisjoint(with: [.emptyDisks, .damagedSurvivors]) ? self : union(.wipes)
    }

    /// Whether a node may lose a part of its WAL.
    var damagesWAL: Bool { !isDisjoint(with: [.damage, .newestWAL]) }

    /// Whether a node may lose data of all its partitions at once.
    var losesNodeData: Bool { damagesWAL || !isDisjoint(with: [.wipes, .oldDisks]) }

    /// The contained faults, in the order of the table of names.
    package var list: [ClusterFaults] { Self.names.map(\.fault).filter(contains) }

    /// Draws a mix per seed: from a sixth of the kinds to all of them, except the object store's.
    static func draw(_ generator: inout ClusterGenerator) -> ClusterFaults {
        let share = 1 + generator.below(6)
        var drawn: ClusterFaults = []
        for (_, fault) in names
        where all.subtracting(.ofStore).contains(fault) && generator.chance(share, in: 6) {
            drawn.insert(fault)
        }
        // Until the upgrade, which a short run seldom completes, nothing is compacted or repaired.
        if generator.chance(2, in: 3) { drawn.remove(.upgrades) }
        // The checks of delays and lags need clocks that are right.
        if generator.chance(1, in: 2) { drawn.remove(.wrongClock) }
        // A survivor that cannot read its records keeps an empty disk waiting.
        if !drawn.contains(.wipes) || drawn.contains(.readErrors) { drawn.remove(.emptyDisks) }
        return drawn
    }
}
