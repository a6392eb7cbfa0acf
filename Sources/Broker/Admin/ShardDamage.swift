import Admin

extension NodeAdmin {
    /// The unrepaired damage of this node; partition logs do not record any yet.
    func damagedRecords() async -> [DamagedRecords] { [] }
}
