import Platform

extension CoverageMark {
    package static let schemasAppended = Self("schemas-appended")
    package static let schemasAppendOutdated = Self("schemas-append-outdated")
    package static let schemasAppendUncertain = Self("schemas-append-uncertain")
    package static let schemaComparedAgain = Self("schema-compared-again")

    package static let registryMarks: [Self] = [
        schemasAppended, schemasAppendOutdated, schemasAppendUncertain, schemaComparedAgain,
    ]
}

#if CHRONIK_PLANT
extension PlantedMistake {
    /// A node responds from its own copy, which only the background reads bring up to date.
    package static let staleSchemasServed = Self()
    /// A leader of `_schemas` serves a read without confirming that it still leads.
    package static let schemasReadUnconfirmed = Self()
    /// A failover or a recovery skips no schema ids.
    package static let lostSchemaIDsReused = Self()
}
#endif
