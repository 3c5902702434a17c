package statements

type shape interface{ area() int }

func one() int { return 1 }

func empty() {}

func all(in chan int, v any) (sum int, err error) {
	defer func() { sum++ }()
	if x := one(); x > 1 {
		sum += x
	} else if x < 0 {
		return 0, nil
	}
outer:
	for i := range 3 {
		switch {
		case i == 1:
			fallthrough
		case i == 2:
			continue outer
		default:
		}
		switch v := v.(type) {
		case int:
			sum += v
			sum--
		case shape:
			sum += v.area()
			break outer
		}
	}
	select {
	case x := <-in:
		sum += x
	default:
		{
			var y int
			sum += y
		}
	}
	for {
		if sum > 0 {
			return
		}
		sum++
	}
}
