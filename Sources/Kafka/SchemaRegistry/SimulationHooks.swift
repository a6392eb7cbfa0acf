#if CHRONIK_PLANT
import Platform

extension PlantedMistake {
    /// A request that has been compared once is not compared with versions that came meanwhile.
    package static let staleVerdictUsed = Self()
    /// After a loss, only the default context skips ids.
    package static let contextIDsNotSkipped = Self()
}
#endif
