import KafkaProtocol
import KafkaWire
import Platform

/// The acts that are not final yet, or are being purged.
package struct UndoState: Sendable {
    /// Beyond this number of kept acts, some become final.
    package static let maxActs = 10_000
    /// Beyond this number of kept acts that move one topic's log start, the oldest becomes final.
    ///
    /// It is below the number that a partition can hide records for.
    package static let maxActsPerTopic = 1_000
    /// The deletion of a further principal begins another act.
    package static let maxPrincipalsPerAct = 256
    package static let retentionKey = ConfigurationKey(
        RetentionDefault.undo.brokerKey,
        .long(0...Int64.max / 4),
        RetentionDefault.undo.builtIn,
        broker: RetentionDefault.undo.brokerKey,
        support: .since(.level4),
        "How long a deletion can be undone; 0 makes every deletion final at once."
    )
    /// The key by which a topic opts out.
    package static let enableKey = "undo.enable"
    private static let rememberedEndings = 256

    /// Oldest first; no list is empty.
    private(set) var byTopic = PersistentMap<KafkaUUID, [UndoAct]>()
    private var topics = PersistentMap<Int64, KafkaUUID>()
    private var reservedNames: [String: Int64] = [:]
    private var markers = PersistentMap<Int64, [DeferredMarker]>()
    private var positions = PersistentMap<Int64, ActPositions>()
    private var joined = PersistentMap<Int64, [String]>()
    package private(set) var nextID: Int64 = 1
    /// The last acts that ended, oldest first, for the log; a snapshot has none.
    package private(set) var recentlyEnded: [(act: UndoAct, ending: UndoEnding)] = []
    /// The last acts that became final before their time, for the health.
    package private(set) var endedEarly: [(act: UndoAct, ending: UndoEnding)] = []
    /// The kept acts, by ``UndoAct/Priority``.
    private(set) var byPriority = ActQueue()
    /// The kept acts, by ``UndoAct/lastTime``.
    private(set) var byTime = ActQueue()
    private var busy = ActQueue()
    private(set) var kept = KeptTopicIndex()
    /// By topic id.
    var remains = PersistentMap<KafkaUUID, TopicRemains>()

    package subscript(id: Int64) -> UndoAct? {
        topics[id].flatMap { acts(of: $0).first { $0.id == id } }
    }

    package var count: Int { topics.count }

    /// The acts that are being undone or purged, oldest first.
    package var inProgress: [UndoAct] { busy.entries.compactMap { self[$0.id] } }

    package var nextToExpire: UndoAct? { byTime.entries.first.flatMap { self[$0.id] } }

    /// Oldest first; too slow to call for each change of the metadata.
    package var all: [UndoAct] { byTopic.values.joined().sorted { $0.id < $1.id } }

    /// Oldest first.
    package func acts(of topicID: KafkaUUID) -> [UndoAct] { byTopic[topicID] ?? [] }

    /// Oldest first.
    package func deferredMarkers(of id: Int64) -> [DeferredMarker] { markers[id] ?? [] }

    package func positions(of id: Int64) -> ActPositions { positions[id] ?? .saved }

    /// Everybody whose request is part of the act, in the order of their first.
    package func principals(of act: UndoAct) -> [String] {
        (act.principal.map { [$0] } ?? []) + (joined[act.id] ?? [])
    }

    /// Whether the act's data may be dropped; an outdated image errs only towards keeping it.
    package func isFinal(_ id: Int64) -> Bool { id < nextID && self[id]?.isPurging ?? true }

    /// The act whose undo is about to give a topic this name.
    package func reservation(of name: String) -> Int64? { reservedNames[name] }

    /// The acts that are undone with this one, oldest first.
    ///
    /// A log start cannot move back past a later deletion. Undoing a compaction also restores the
    /// retention limits, and so the records that shorter limits have hidden since.
    package func undone(with act: UndoAct) -> [UndoAct] {
        let all = acts(of: act.topicID).filter { !$0.isPurging }
        var first = act.movesStart ? act.id : .max
        if case .compaction = act.kind {
            let shortened = all.first { other in
                guard case .retention = other.kind else { return false }
                return other.id > act.id || other.id == act.id - 1 && other.time == act.time
            }
            first = shortened?.id ?? .max
        }
        return all.filter { $0.id == act.id || $0.movesStart && $0.id >= first }
    }

    /// Whether the act deletes a topic that has an undo in progress.
    func awaitsUndo(_ act: UndoAct) -> Bool {
        act.kind == .topicDeletion && acts(of: act.topicID).contains(where: \.isUndoing)
    }

    /// The acts that become final with this one, oldest first.
    package func finalized(with act: UndoAct) -> [UndoAct] {
        acts(of: act.topicID).filter { other in
            switch act.kind {
            case _ where other.id == act.id: true
            case _ where other.isPurging: false
            case .topicDeletion: true
            case .compaction, .tableDeletion: false
            case .recordDeletion, .mirrorStart, .retention:
                other.movesStart && other.id < act.id && other.state == .kept
            }
        }
    }

    /// The acts that are purged with this one; an uncompacted copy also has the topic's hidden
    /// records.
    package func purged(with act: UndoAct) -> [UndoAct] {
        let ids = finalized(with: act).map(\.id)
        return acts(of: act.topicID).filter { other in
            guard case .compaction = other.kind, act.movesStart else {
                return ids.contains(other.id)
            }
            return !other.isPurging
        }
    }

    /// The records for a snapshot.
    var records: [UndoRecord] {
        guard nextID > 1 else { return [] }
        return [.nextID(nextID)]
            + all.flatMap { act -> [UndoRecord] in
                var records: [UndoRecord] = [.act(act)]
                if let state = positions[act.id] { records.append(.positions(act: act.id, state)) }
                records += (joined[act.id] ?? []).map { .joined(act: act.id, principal: $0) }
                return records
                    + deferredMarkers(of: act.id).map { .deferredMarker(act: act.id, $0) }
            }
    }

    /// The act for which a topic is kept.
    package func act(keeping topic: MetadataImage.Topic) -> UndoAct? {
        acts(of: kept.copySources[topic.id] ?? topic.id).last { $0.keptTopicID == topic.id }
    }

    /// How a message names a kept topic, whose own name means nothing to an operator.
    package func description(ofKept topic: MetadataImage.Topic) -> String {
        guard let act = act(keeping: topic) else { return "kept topic \(topic.name)" }
        let kind = act.kind == .topicDeletion ? "deleted topic" : "uncompacted copy of"
        return "\(kind) '\(act.topic)' (act \(act.id))"
    }

    /// The act under which a deleted topic is kept.
    package func deletion(of id: KafkaUUID) -> UndoAct? {
        acts(of: id).last { $0.kind == .topicDeletion && !$0.isPurging }
    }

    func checkNotReserved(_ name: String) throws(MetadataError) {
        guard let act = reservation(of: name) else { return }
        throw .init(.topicAlreadyExists, "the undo of act \(act) is restoring topic '\(name)'")
    }

    mutating func replay(_ record: UndoRecord) {
        switch record {
        case .act(let act):
            if let old = self[act.id] { kept.set(old, isPresent: false) }
            put(act)
            kept.set(act, isPresent: !act.isPurging)
        case .end(let id, let ending):
            if let old = self[id] { kept.set(old, isPresent: false) }
            end(id, ending)
        case .remains(let remains): self.remains[remains.topicID] = remains
        case .endedEarly(let act, let ending): noteEarlyEnd(of: act, ending)
        case .joined(let id, let principal): add(principal: principal, to: id)
        case .nextID(let id): raiseNextID(to: id)
        case .deferredMarker(let id, let marker): add(marker, to: id)
        case .positions(let id, let state): set(state, of: id)
        case .topic, .rename: return
        }
    }

    private mutating func add(_ marker: DeferredMarker, to id: Int64) {
        if topics[id] != nil { markers[id] = deferredMarkers(of: id) + [marker] }
    }

    private mutating func add(principal: String, to id: Int64) {
        if topics[id] != nil { joined[id] = (joined[id] ?? []) + [principal] }
    }

    private mutating func set(_ state: ActPositions, of id: Int64) {
        if topics[id] != nil { positions[id] = state }
    }

    private mutating func put(_ act: UndoAct) {
        _ = remove(act.id)
        byTopic[act.topicID] = (acts(of: act.topicID) + [act]).sorted { $0.id < $1.id }
        topics[act.id] = act.topicID
        queue(act, isPresent: true)
        if case .undoing(let name?) = act.state { reservedNames[name] = act.id }
        raiseNextID(to: min(act.id, .max - 1) + 1)
    }

    private mutating func raiseNextID(to id: Int64) { nextID = max(nextID, id) }

    private mutating func end(_ id: Int64, _ ending: UndoEnding) {
        guard let act = remove(id) else { return }
        markers.remove(id)
        positions.remove(id)
        joined.remove(id)
        if recentlyEnded.count == Self.rememberedEndings { recentlyEnded.removeFirst() }
        recentlyEnded.append((act, ending))
        if ending.earlyCause != nil { noteEarlyEnd(of: act, ending) }
    }

    /// Deleted topics and the other acts have half of the list each, so routine acts displace no topic.
    private mutating func noteEarlyEnd(of act: UndoAct, _ ending: UndoEnding) {
        endedEarly.append((act, ending))
        guard endedEarly.count > Self.rememberedEndings else { return }
        let areTopics = endedEarly.map { $0.act.priority == .topic }
        let dropsTopic = 2 * areTopics.count { $0 } > areTopics.count
        endedEarly.remove(at: areTopics.firstIndex(of: dropsTopic) ?? 0)
    }

    private mutating func queue(_ act: UndoAct, isPresent: Bool) {
        guard act.state == .kept else { return busy.set((0, act.id), isPresent: isPresent) }
        byPriority.set((act.priority.rawValue, act.id), isPresent: isPresent)
        byTime.set((act.lastTime.rawValue, act.id), isPresent: isPresent)
    }

    private mutating func remove(_ id: Int64) -> UndoAct? {
        guard let act = self[id] else { return nil }
        let rest = acts(of: act.topicID).filter { $0.id != id }
        byTopic[act.topicID] = rest.isEmpty ? nil : rest
        topics.remove(id)
        queue(act, isPresent: false)
        if case .undoing(let name?) = act.state { reservedNames[name] = nil }
        return act
    }
}

/// The effects of a topic's acts on its replicas.
package struct UndoConfiguration: Sendable, Equatable {
    /// The limits by which segments are dropped, while the topic's own limits only hide records.
    package struct Retention: Sendable, Equatable {
        /// The latest act that shortened the retention.
        package let act: Int64
        /// The highest limit, now or before any of the acts; -1 means no limit.
        package let milliseconds: Milliseconds
        package let bytes: Int64

        package init(act: Int64, milliseconds: Milliseconds, bytes: Int64) {
            (self.act, self.milliseconds, self.bytes) = (act, milliseconds, bytes)
        }
    }

    /// Clients do not see the topic: it is deleted, or a copy.
    package var isKept = false
    package var retention: Retention?
    /// The copies that must have a record before compaction removes it from this topic.
    package var copies: [KafkaUUID] = []
    /// The topic that this one follows.
    package var copyOf: KafkaUUID?
    /// The acts on the topic that are not final, so that each change of them reconfigures it.
    package var acts: [Int64] = []

    package init() {}
}
