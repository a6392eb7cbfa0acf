import ObjectStorage
import Platform

/// How a run uses its object store, with sizes and times so small that seconds show every path.
struct ObjectStoragePlan {
    /// How the first cluster ends, and what takes its place.
    struct Restore {
        let nodes: Int
        /// If not, all its disks are destroyed.
        let leavesOldClusterRunning: Bool
    }

    /// More recovery points than a cluster that is left running writes.
    static let allPoints = 1_000

    private let uploadBytes: Int
    private let uploadInterval: Milliseconds
    private let blockBytes: Int
    private let cacheBytes: Int
    private let recoveryInterval: Milliseconds
    private let fewPoints: Int
    let silenceMilliseconds: Milliseconds
    let pageKeys: Int
    /// The broker-wide settings; if there are any, all topics are tiered by them.
    let brokerConfigs: [CompactionPlan.Config]
    var restore: Restore?

    /// A separate generator, so that the store's choices do not change the run of a seed without a
    /// store.
    static func generator(for plan: ClusterPlan) -> ClusterGenerator {
        var generator = ClusterGenerator(seed: ~plan.seed)
        return generator.fork()
    }

    /// The kinds of faults that concern the store; `nil` for a run without one.
    static func drawFaults(
        _ plan: ClusterPlan,
        _ generator: inout ClusterGenerator
    ) -> ClusterFaults? {
        let isDrawn = generator.chance(1, in: 4)
        if let given = plan.faults?.intersection(.ofStore) {
            return plan.hasStore ?? !given.isEmpty ? given : nil
        }
        guard plan.hasStore ?? isDrawn else { return nil }
        var faults: ClusterFaults = generator.chance(3, in: 4) ? .restores : []
        for fault in ClusterFaults.ofStore.subtracting(.restores).list
        where generator.chance(1, in: 2) {
            faults.insert(fault)
        }
        return faults
    }

    init(_ plan: ClusterPlan, _ faults: ClusterFaults, _ generator: inout ClusterGenerator) {
        let slowness: Int64 = plan.isLong ? 20 : 1
        uploadBytes = [2 << 10, 8 << 10, 64 << 10][generator.below(3)]
        uploadInterval = [200, 700, 3_000][generator.below(3)] * slowness
        blockBytes = [1 << 10, 8 << 10][generator.below(2)]
        cacheBytes = [32 << 10, 1 << 20][generator.below(2)]
        recoveryInterval = [500, 1_500, 4_000][generator.below(3)] * slowness
        silenceMilliseconds = plan.isLong ? 30_000 : 4_000
        fewPoints = 1 + generator.below(3)
        pageKeys = [20, ObjectPage.maxKeys][generator.below(2)]
        let local = TieringPlan.drawLocalRetention(&generator)
        brokerConfigs =
            generator.chance(1, in: 4)
            ? [("log.remote.storage.enable", "true"), ("log." + local.name, local.value)] : []
        guard faults.contains(.restores) else { return }
        let other = plan.nodes == 1 ? ClusterPlan.defaultNodes : 1
        restore = Restore(
            nodes: generator.chance(1, in: 3) ? other : plan.nodes,
            leavesOldClusterRunning: generator.chance(1, in: 4)
        )
    }

    /// A cluster that runs on must not expire the point that is being restored.
    var keptPoints: Int { restore?.leavesOldClusterRunning == true ? Self.allPoints : fewPoints }

    func settings(_ store: any ObjectStore) -> ObjectStorageSettings {
        var settings = ObjectStorageSettings(store: store)
        settings.uploadBytes = uploadBytes
        settings.uploadIntervalMilliseconds = uploadInterval
        settings.blockBytes = blockBytes
        settings.cacheBytes = cacheBytes
        settings.recoveryIntervalMilliseconds = recoveryInterval
        settings.keptRecoveryPoints = keptPoints
        settings.silenceMilliseconds = silenceMilliseconds
        return settings
    }
}

/// The settings of a topic that is tiered by its own configuration.
struct TieringPlan {
    enum Course {
        case fromCreation
        /// It is tiered while it is written.
        case late
        /// Its tiering is ended, which deletes its remote log, and is begun again.
        case interrupted
    }

    static let ending: [CompactionPlan.Config] = [
        ("remote.storage.enable", "false"), ("remote.log.delete.on.disable", "true"),
    ]

    let course: Course
    let configs: [CompactionPlan.Config]

    /// `nil` for a topic that is not tiered.
    static func draw(_ faults: ClusterFaults, _ generator: inout ClusterGenerator) -> TieringPlan? {
        let course: Course
        switch generator.below(12) {
        case 0: return nil
        case 1: course = .interrupted
        case 2, 3: course = .late
        // The initial feature level refuses the setting.
        default: course = faults.contains(.upgrades) ? .late : .fromCreation
        }
        let configs = [("remote.storage.enable", "true"), drawLocalRetention(&generator)]
        return TieringPlan(course: course, configs: configs)
    }

    /// Never more than a topic of the run retains in all.
    static func drawLocalRetention(_ generator: inout ClusterGenerator) -> CompactionPlan.Config {
        generator.chance(1, in: 2)
            ? ("local.retention.bytes", "\([1, 4_000, 16_000][generator.below(3)])")
            : ("local.retention.ms", "\([200, 2_000][generator.below(2)])")
    }
}
