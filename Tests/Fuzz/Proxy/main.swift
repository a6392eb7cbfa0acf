import Bytes
import FuzzDriver

FuzzProgram.run(seeds: ProxySeeds.all) { bytes in
    var input = FuzzInput(bytes)
    let mode = input.byte() % 4
    let rest = input.rest()
    switch mode {
    case 0: BodyChecks.check(rest.array)
    case 1: JSONChecks.check(rest.array)
    case 2: HeadChecks.check(String(decoding: rest.array, as: UTF8.self))
    default: CallChecks.check(rest)
    }
}
