import Bytes

/// A classic group's members in join order, indexed so that one member's request needs no scan.
struct ClassicMembers: Sequence {
    /// A removed member leaves `nil`; the array is compacted once most slots are `nil`.
    private var slots: [ClassicMember?] = []
    private var firstSlot = 0
    private var slotsByID: [String: Int] = [:]
    private var slotsByInstance: [String: Int] = [:]
    private var slotsByRequest: [ReplyToken: Int] = [:]
    private var protocols = Multiset<String>()
    private var joinedCount = 0
    private var syncedCount = 0

    var count: Int { slotsByID.count }
    var isEmpty: Bool { slotsByID.isEmpty }
    var oldest: ClassicMember? { isEmpty ? nil : slots[firstSlot] }
    var haveAllJoined: Bool { joinedCount == count }
    var haveAllSynced: Bool { syncedCount == count }

    func allSupport(_ name: String) -> Bool { protocols[name] == count }

    subscript(id: String) -> ClassicMember? { slotsByID[id].flatMap { slots[$0] } }

    subscript(instance id: String) -> ClassicMember? { slotsByInstance[id].flatMap { slots[$0] } }

    subscript(awaiting token: ReplyToken) -> ClassicMember? {
        slotsByRequest[token].flatMap { slots[$0] }
    }

    func makeIterator() -> IndexingIterator<[ClassicMember]> {
        GroupScans.record(slots.count)
        return slots.compactMap { $0 }.makeIterator()
    }

    mutating func append(_ member: ClassicMember) {
        slots.append(nil)
        set(slots.count - 1, to: member)
    }

    /// The new member keeps the position, and may have another id.
    mutating func replace(_ id: String, with member: ClassicMember) {
        if let slot = slotsByID[id] { set(slot, to: member) }
    }

    mutating func remove(_ id: String) {
        guard let slot = slotsByID[id] else { return }
        set(slot, to: nil)
        while firstSlot < slots.count, slots[firstSlot] == nil { firstSlot += 1 }
        guard slots.count > 2 * count else { return }
        self = reduce(into: ClassicMembers()) { $0.append($1) }
    }

    private mutating func set(_ slot: Int, to new: ClassicMember?) {
        let old = slots[slot]
        slots[slot] = new
        if let old { index(old, at: nil) }
        if let new { index(new, at: slot) }
        precondition(
            (0...count).contains(joinedCount) && (0...count).contains(syncedCount),
            "of \(count) members, \(joinedCount) have joined and \(syncedCount) have synced"
        )
        let (before, after) = (old?.protocols ?? [], new?.protocols ?? [])
        guard !before.elementsEqual(after, by: { $0.name == $1.name }) else { return }
        for name in Set(before.map(\.name)) { protocols.add(name, -1) }
        for name in Set(after.map(\.name)) { protocols.add(name, 1) }
    }

    private mutating func index(_ member: ClassicMember, at slot: Int?) {
        let sign = slot == nil ? -1 : 1
        slotsByID[member.id] = slot
        if let instance = member.instanceID { slotsByInstance[instance] = slot }
        if let token = member.awaitingSync { slotsByRequest[token] = slot }
        if let token = member.awaitingJoin {
            slotsByRequest[token] = slot
            joinedCount += sign
        }
        if member.hasSynced { syncedCount += sign }
    }
}
