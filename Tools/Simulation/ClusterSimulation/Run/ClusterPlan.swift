import Platform

package typealias ClusterGenerator = SeededGenerator

/// The parameters of a run, which together with its seed determine it completely.
package struct ClusterPlan: Sendable, Equatable {
    package var seed: UInt64
    package var nodes: Int
    /// The virtual seconds with faults, before everything is healed.
    package var seconds: Int64
    /// `nil`: the seed draws the mix.
    package var faults: ClusterFaults?
    package var plant: PlantedClusterBug?
    /// Whether the nodes have an object store; `nil`: if `faults` needs one, or else the seed draws it.
    package var hasStore: Bool?
    /// Whether the nodes have SASL and ACLs; `nil`: not if `faults` is given, or else the seed draws it.
    package var isSecured: Bool?
    /// Whether share groups consume; `nil`: not if `faults` is given, or else the seed draws it.
    package var hasShareGroups: Bool?
    /// Like ``hasShareGroups``, for the schema registry.
    package var hasRegistry: Bool?
    /// Like ``hasShareGroups``, for a streams group.
    package var hasStreamsGroup: Bool?
    /// Like ``hasShareGroups``, for an operator who deletes and undoes.
    package var hasUndo: Bool?
    /// Like ``hasShareGroups``, for topics with `write.caching`.
    package var hasWriteCaching: Bool?
    /// `nil` for a run of one cluster.
    package var link: LinkChoices?
    /// `nil` unless it is a swarm run.
    package var swarm: SwarmChoices?
    /// For scripted runs; `nil`: the seed draws them.
    var groupProtocols: GroupWorkload.Protocols?
    /// For scripted runs; `nil`: the seed draws whether there are transactions, and which.
    var transactions: TransactionPlan?

    package static let defaultNodes = 3
    package static let defaultSeconds: Int64 = 60

    package init(
        seed: UInt64,
        nodes: Int = defaultNodes,
        seconds: Int64 = defaultSeconds,
        faults: ClusterFaults? = nil,
        plant: PlantedClusterBug? = nil
    ) {
        self.seed = seed
        self.nodes = nodes
        self.seconds = seconds
        self.faults = faults
        self.plant = plant
    }

    /// The plan with the seed's choice of the workloads that it leaves open.
    ///
    /// Each has a generator of its own, so that a new one leaves the others' seeds as they are.
    var withDrawnWorkloads: ClusterPlan {
        func draw(_ salt: UInt64, oneIn seeds: Int = 3) -> Bool {
            var seeded = ClusterGenerator(seed: seed ^ salt)
            var generator = seeded.fork()
            return faults == nil && generator.chance(1, in: seeds)
        }
        var plan = self
        plan.hasShareGroups = hasShareGroups ?? draw(SharePlan.salt)
        plan.hasRegistry = hasRegistry ?? draw(0x5C4E_3A55_C4E3_A500)
        plan.hasStreamsGroup = hasStreamsGroup ?? draw(0x574E_A355_74EA_3500)
        plan.hasUndo = hasUndo ?? draw(UndoWorkload.salt, oneIn: 2)
        plan.hasWriteCaching = hasWriteCaching ?? draw(CachingWorkload.salt)
        return plan
    }

    /// Whether the run has several fault episodes with calm periods between them, rather than one.
    var isLong: Bool { seconds > Course.longestEpisode }

    /// Whether the run is long enough for calm periods as long as nights; see ``Course``.
    var hasNights: Bool { seconds >= Course.longestDay }

    /// The one line that plays the run again.
    package var command: String {
        let name = swarm != nil ? "swarm" : link != nil ? "link" : "cluster"
        var words = ["chronik-sim \(name) --seed \(seed)"]
        if nodes != Self.defaultNodes { words.append("--nodes \(nodes)") }
        if seconds != (swarm == nil ? Self.defaultSeconds : SwarmChoices.defaultSeconds) {
            words.append("--seconds \(seconds)")
        }
        if let faults { words.append("--faults \(faults.text)") }
        let choices = [
            ("--store", hasStore), ("--security", isSecured), ("--share-groups", hasShareGroups),
            ("--registry", hasRegistry), ("--streams-group", hasStreamsGroup), ("--undo", hasUndo),
            ("--write-caching", hasWriteCaching),
        ]
        for case (let option, let isOn?) in choices {
            words.append("\(option) \(isOn ? "yes" : "no")")
        }
        words += link?.arguments ?? swarm?.arguments ?? []
        if let plant { words.append("--plant \(plant.rawValue)") }
        return words.joined(separator: " ")
    }
}

/// The result of a run.
package struct ClusterOutcome: Sendable {
    package var faults: ClusterFaults = []
    package var violations: [String] = []
    package var trace = ""
    /// Virtual nanoseconds.
    package var time: Int64 = 0
    package var steps = 0
    package var produced = 0
    package var acknowledged = 0
    package var polled = 0
    package var commits = 0
    /// The transactions whose commit was acknowledged.
    package var transactions = 0
    package var topics = 0
    package var leaders = 0
    /// The requests of all kinds that got a response.
    package var responseCount = 0
    package var episodes = 0
    /// Acknowledged changes of users, ACLs and quotas.
    package var securityChanges = 0
    package var logins = 0
    package var renewals = 0
    /// Operations on topics that the ACLs refused.
    package var refusals = 0
    /// Records that share groups were delivered, repeated ones included.
    package var deliveries = 0
    /// Registrations that were acknowledged.
    package var schemas = 0
    /// Active tasks that members of the streams group were given.
    package var tasks = 0
    package var faultCounts: [(name: String, count: Int)] = []
    package var faultCount: Int { faultCounts.reduce(0) { $0 + $1.count } }
    /// Nodes whose disk was replaced.
    package var replaced = 0
    package var secondsToHeal: Int64 = 0
    /// Rare paths, and how often they were taken.
    package var marks: [(mark: CoverageMark, count: Int)] = []
    /// The last things that happened, oldest first.
    package var lastEvents: [String] = []
    /// Of a swarm run of several days, a line for each.
    package var dailyUsage: [String] = []
    /// Everything clients saw, as lines; only when it was asked for.
    package var history: [String] = []

    /// Adds the counts of the cluster that this one was restored from.
    mutating func add(earlier: ClusterOutcome) {
        faults = earlier.faults
        violations = earlier.violations + violations
        let counts: [WritableKeyPath<Self, Int>] = [
            \.produced, \.acknowledged, \.polled, \.commits, \.transactions, \.topics, \.leaders,
            \.responseCount, \.episodes, \.replaced, \.securityChanges, \.logins, \.renewals,
            \.refusals,
            \.deliveries, \.schemas, \.tasks,
        ]
        for count in counts { self[keyPath: count] += earlier[keyPath: count] }
        let all = earlier.faultCounts + faultCounts
        faultCounts = ClusterFaults.names
            .map { kind in
                (kind.name, all.filter { $0.name == kind.name }.reduce(0) { $0 + $1.count })
            }
            .filter { $0.1 > 0 }
    }
}
