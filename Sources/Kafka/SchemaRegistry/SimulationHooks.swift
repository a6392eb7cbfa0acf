#if CHRONIK_PLANT
import Platform

extension PlantedMistake {
    /// A request that has been compared once is not compared with versions that came meanwhile.
    package static let staleVerdictUsed = Self()
}
#endif
