extension LinkState {
    /// Whether running clients may come from another cluster; a deleted link leaves its topics.
    package var expectsMovedClients: Bool { !all.isEmpty || !mirrors.isEmpty }
}
