import FuzzDriver

// What clients send to one coordinator, when its writes end, and how time passes.
FuzzProgram.run(seeds: GroupSeeds.all) { bytes in
    var input = FuzzInput(bytes)
    let run = CoordinatorRun()
    while !input.isEmpty { run.step(&input) }
    run.finish()
}
